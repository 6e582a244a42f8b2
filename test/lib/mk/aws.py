"""Whether a request is signed as Amazon Web Services ask for it (Signature Version 4)."""

import hashlib
import hmac
import re
import urllib.parse


def _mac(key, text):
    return hmac.new(key, text.encode(), hashlib.sha256).digest()


def is_signed(headers, body, secret, path="/", method="POST"):
    found = re.fullmatch(r"AWS4-HMAC-SHA256 Credential=[^/]+/(.+), *SignedHeaders=(.+), *Signature=(\w+)",
                         headers.get("Authorization", ""))
    if not found:
        return False
    scope, names, signature = found.groups()
    request = "\n".join([method, path, ""] + [
        "%s:%s" % (n, headers[n].strip()) for n in names.split(";")] + [
        "", names, headers.get("x-amz-content-sha256") or hashlib.sha256(body).hexdigest()])
    return _matches(request, headers["X-Amz-Date"], scope, secret, signature)


def is_presigned(url, headers, secret):
    """For a PUT with exactly these header fields, and Host."""
    url = urllib.parse.urlsplit(url)
    query = dict(urllib.parse.parse_qsl(url.query))
    signature, fields = query.pop("X-Amz-Signature"), sorted(dict(headers, host=url.netloc).items())
    request = "\n".join(["PUT", url.path, urllib.parse.urlencode(sorted(query.items()))] +
                        ["%s:%s" % f for f in fields] +
                        ["", query["X-Amz-SignedHeaders"], "UNSIGNED-PAYLOAD"])
    scope = query["X-Amz-Credential"].split("/", 1)[1]
    return _matches(request, query["X-Amz-Date"], scope, secret, signature)


def _matches(request, date, scope, secret, signature):
    text = "\n".join(["AWS4-HMAC-SHA256", date, scope, hashlib.sha256(request.encode()).hexdigest()])
    key = ("AWS4" + secret).encode()
    for part in scope.split("/"):
        key = _mac(key, part)
    return hmac.compare_digest(_mac(key, text).hex(), signature)
