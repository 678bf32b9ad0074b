# Values that a parent chart shares with its subcharts. The chart reads imageRegistry,
# imagePullSecrets, and storageClass or defaultStorageClass.
global: {}

# Choose the names at install time. Changing them creates a new ensemble with empty volumes.
nameOverride: "" # replaces "zebu" in RELEASE-zebu and in the labels
fullnameOverride: "" # replaces RELEASE-zebu

image:
  registry: "" # overrides the repository's registry; global.imageRegistry takes precedence
  repository: zebu
  tag: "" # the default is the chart's version
  digest: "" # such as sha256:...
  pullPolicy: IfNotPresent
  pullSecrets: [] # names of secrets

# The number of servers. Change it with "helm upgrade", never with "kubectl scale".
replicas: 3

# Whether servers with empty volumes may form a new ensemble. Helm ignores true after replicas has
# changed. With a tool that uses "helm template", set it to false after the first start.
bootstrap: true

# The name of a pod, such as zebu-0. All servers stop, and the pod zebu-0-maintenance mounts its
# volume, for "zebu recover" and "zebu restore".
maintenance: ""

# The name of a pod, such as zebu-0. That pod starts without a server; the other pods keep serving.
# Use this for "zebu rejoin".
paused: ""

# zoo.cfg settings.
config:
  tickTime: 2000
  initLimit: 10
  syncLimit: 5
  autopurge.purgeInterval: 1
  4lw.commands.whitelist: srvr,ruok,mntr,conf
  admin.serverAddress: 127.0.0.1 # reach the console with "kubectl port-forward"

# Java system properties that zoo.cfg cannot set, such as "-Djute.maxbuffer=4194304".
jvmFlags: ""

# A secret whose key "password" is the password of the user super. The default is a new secret.
superSecret: ""

# SASL: a secret with a JAAS file, and with the keytabs that it names. It is mounted at /jaas.
jaas:
  secretName: ""
  file: jaas.conf # the key of the JAAS file
  krb5File: "" # the key of a krb5.conf, for Kerberos

etcd:
  enabled: false # the etcd API on port 2379

# TLS for clients and between the servers. Set one of issuerRef and secretName when you install.
tls:
  issuerRef: {} # a cert-manager issuer, such as {name: my-ca, kind: ClusterIssuer}
  secretName: "" # an existing secret with tls.crt, tls.key and ca.crt
  clientAuth: true # clients need certificates

# A NetworkPolicy that lets only members reach the ports between the servers.
networkPolicy:
  enabled: true
  # Servers outside the release, such as observers. These are entries of "from" in a NetworkPolicy,
  # such as {ipBlock: {cidr: 10.0.0.7/32}}.
  extraMembers: []
  # "open" lets everyone reach all other ports, regardless of your own policies. "closed" leaves
  # them to your policies. By default, the chart looks for those, and fails if it cannot tell.
  otherPorts: ""

storage:
  size: 8Gi
  className: "" # "-" means no class
  ignoreGlobalClass: false # for volumes that were created without the class in global

# A CronJob that takes backups. It opens the AdminServers to the network, for the user super.
backup:
  claimName: "" # an existing PersistentVolumeClaim; setting it enables the job
  schedule: "0 */6 * * *"
  keep: 12
  resources:
    requests: {cpu: 10m, memory: 64Mi}
  extraEnv: [] # such as ZEBU_ETCD_USER
  upload: {} # a container that runs after each backup, with the backups mounted at /backup
  # With a URL, a Deployment replaces the CronJob. It saves and uploads every transaction.
  s3:
    url: "" # s3://BUCKET/PREFIX
    endpoint: "" # such as https://s3.amazonaws.com
    secretName: "" # contains AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY
    cloudRole: false # instead of the secret; may query the cloud metadata service
    virtualHosted: false # address the bucket as BUCKET.HOST instead of HOST/BUCKET
    encryptTo: [] # age public keys

resources:
  requests: {cpu: 100m, memory: 256Mi}

clusterDomain: cluster.local
commonLabels: {} # for all objects
podLabels: {}
podAnnotations: {}
priorityClassName: ""
nodeSelector: {}
tolerations: []
affinity: {} # the default prefers a different node for each server
topologySpreadConstraints: [] # the default labelSelector selects the servers

serviceAccount:
  create: false
  name: "" # with create, the default is the name of the StatefulSet
  annotations: {}
  automount: false # mount its token; automountServiceAccountToken is an alias

# Added to the server containers, in Kubernetes syntax.
extraEnv: [] # such as {name: GOMEMLIMIT, value: 1GiB}; extraEnvVars is an alias
extraVolumes: []
extraVolumeMounts: []

# OpenShift chooses the ids itself: set them to null there.
podSecurityContext:
  runAsNonRoot: true
  runAsUser: 1000
  runAsGroup: 1000
  fsGroup: 1000
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: {type: RuntimeDefault}
