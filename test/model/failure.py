"""The exception that the checks raise."""


class Failure(AssertionError):
    """The server disagrees with the model. `kind` names the check, so that shrinking keeps to one fault."""

    def __init__(self, kind, detail):
        super().__init__("%s: %s" % (kind, detail))
        self.kind = kind
