# The values of the chart (docs/install/containers.md). The chart only names Secrets, which you create.

domain: ""                      # required: what follows the @ in addresses
kind: family                    # family, team, company or app; as for `meerkatctl setup --kind`
setupOptions: []                # further options of `meerkatctl setup`, such as --acme

replicas: 3
workers: 2                      # threads of each pod; without a CPU limit, 0 gives one for each core of its host
resources:
  requests: { cpu: 250m }       # the request for memory is the limit, unless you name one
  limits: { memory: 1Gi }       # the server keeps within it (docs/install/memory.md)

image:
  name: localhost/meerkat       # with your registry
  tag: ""                       # unless the name has a tag or a digest
  pullPolicy: IfNotPresent
  pullSecrets: []               # names of Secrets

# Has ca.pem, ca.key and cluster-secret, as `meerkat-container secrets` creates them. Empty: the release's name.
clusterSecret: ""
# Has ldap-password or oidc-secret, for a company's --logins in setupOptions. Empty: clusterSecret.
loginSecret: ""

database:                       # PostgreSQL
  host: ""                      # required
  port: 5432
  name: meerkat
  user: meerkat
  sslmode: verify-full
  secret: ""                    # the Secret with the password. Empty: clusterSecret
  passwordKey: db-password
  caKey: ""                     # a key of that Secret with the certificate of the database's CA

# Domains with the names of their TLS Secrets, such as `example.org: example-tls`. Any other than `domain` is
# added to the server. Without a certificate or --acme, `domain` gets a self-signed one.
certificates: {}

s3:                             # for uploads. Without it, each file is on the volumes of two pods.
  url: ""                       # of the bucket
  region: us-east-1
  key: ""                       # the id of the access key
  secret: ""                    # the Secret with that key
  secretKey: s3-secret

# The server sends white space to a quiet client this often, so that a load balancer keeps its connection. Azure's
# forgets one after four minutes. 0 sends none, which saves the batteries of phones.
keepalive: 3m

# Any of docs/reference/settings.md; they override all others. Write them as text, below `settings: |`. A map works
# too, but Helm sorts its keys, so it is refused if it has rules whose order matters.
settings:
extraSecrets: []                # names of Secrets for those settings, mounted at /etc/meerkat/extra/NAME

storage:                        # each pod's volume. Kubernetes refuses later changes of these two values.
  size: 10Gi
  className: ""                 # empty: the cluster's default

service:
  type: LoadBalancer
  annotations: {}
  loadBalancerIP: ""
  loadBalancerSourceRanges: []
  # ClientIP sends a phone back to its node, which saves work (docs/cluster/load-balancers.md). AWS may
  # refuse to make such a balancer, and all clients behind one address share a node.
  sessionAffinity: None

ipv6: false                     # true if the first address of a pod is one of IPv6
nodeSelector: {}
tolerations: []
affinity: {}                    # empty: pods prefer different machines
topologySpreadConstraints: []   # empty: pods are spread over machines and zones, as far as possible
priorityClassName: ""
serviceAccountName: ""          # one that exists; its token is not mounted
podLabels: {}
podAnnotations: {}
extraEnv: []
extraVolumes: []
extraVolumeMounts: []

podSecurityContext:
  runAsNonRoot: true
  fsGroup: 5222                 # on OpenShift, which chooses the user and the group, set it to null
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: { type: RuntimeDefault }
  sysctls: [ { name: net.ipv4.ip_unprivileged_port_start, value: "443" } ]
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: { drop: [ ALL ] }

serviceMonitor:                 # for the Prometheus Operator
  enabled: false
  interval: 30s
  labels: {}
  # Networks that may read the metrics at port 5280, which no load balancer or Ingress has. Empty: all private ones.
  from: []

# For HTTPS only; apps still need the Service. The controller must speak HTTPS to the pods. Add its addresses to
# `trusted_proxies` of the listener at port 443, or all browsers share the limits of one address.
ingress:
  enabled: false
  className: ""
  annotations: {}
  hosts: []                     # names; empty: domain
  tls: []                       # as in an Ingress

networkPolicy:                  # admits anybody at the Service's ports, and only the nodes at the cluster's port
  enabled: false
  metricsFrom: []               # peers, as in a NetworkPolicy, if serviceMonitor is enabled. Empty: all pods
  extraIngress: []              # rules for listeners of your own

backup:                         # a CronJob beside the first pod, which writes to a volume of its own
  enabled: false
  schedule: "30 3 * * *"
  keep: 7
  size: 80Gi                    # each backup is a full one, and 1 GB stays free
  className: ""
  existingClaim: ""             # instead of the chart's
