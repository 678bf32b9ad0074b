apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ include "zebu.name" . }}
  labels: {{- include "zebu.labels" . | nindent 4 }}
spec:
  replicas: {{ if .Values.maintenance }}0{{ else }}{{ .Values.replicas }}{{ end }}
  serviceName: {{ include "zebu.name" . }}-members
  # No server is ready without a quorum, so all must start together. With this policy, an update
  # can restart a pod while another is down. maxUnavailable prevents that where Kubernetes supports
  # it. resize.sh and stop.sh prevent it elsewhere.
  podManagementPolicy: Parallel
  updateStrategy: {type: RollingUpdate, rollingUpdate: {maxUnavailable: 1}}
  minReadySeconds: 10
  selector:
    matchLabels: {{- include "zebu.selector" . | nindent 6 }}
  template:
    metadata:
      labels:
        {{- include "zebu.ownLabels" . | nindent 8 }}
        {{- include "zebu.podLabels" . | indent 8 }}
      annotations:
        checksum/config: {{ include "zebu.config" . | sha256sum | quote }}
        {{- $annotations := .Values.podAnnotations | default dict | deepCopy }}
        {{- $needsTmp := not (include "zebu.extraEnv" . | contains `"name":"TMPDIR"`) }}
        {{- if $needsTmp }}
        {{- /* An emptyDir would otherwise keep the autoscaler from removing the pod's node. */}}
        {{- $key := "cluster-autoscaler.kubernetes.io/safe-to-evict-local-volumes" }}
        {{- $volumes := get $annotations $key | default "" | toString | splitList "," }}
        {{- $_ := set $annotations $key (append $volumes "zebu-tmp" | compact | uniq | join ",") }}
        {{- end }}
        {{- include "zebu.strings" $annotations | indent 8 }}
    spec:
      {{- include "zebu.pod" . | nindent 6 }}
      {{- with include "zebu.serviceAccount" . }}
      serviceAccountName: {{ quote . }}
      {{- end }}
      {{- with .Values.topologySpreadConstraints }}
      topologySpreadConstraints:
        {{- $ownPods := dict "matchLabels" (include "zebu.selector" $ | fromYaml) }}
        {{- range . }}
        - {{ set (deepCopy .) "labelSelector" (.labelSelector | default $ownPods) | toJson }}
        {{- end }}
      {{- end }}
      terminationGracePeriodSeconds: 3600 # how long stop.sh may wait
      affinity:
        {{- if .Values.affinity }}{{ toYaml .Values.affinity | nindent 8 }}{{ else }}
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels: {{- include "zebu.selector" . | nindent 20 }}
        {{- end }}
      volumes: {{- include "zebu.serverVolumes" . | nindent 8 }}
        {{- if $needsTmp }}
        - {name: zebu-tmp, emptyDir: {}}
        {{- end }}
      containers:
        - name: zebu
          command: [bash, /chart/start.sh]
          {{- include "zebu.container" . | nindent 10 }}
            {{- /* Commands would otherwise look for the image's zoo.cfg, which the pods lack. */}}
            {{- if not (include "zebu.extraEnv" . | contains `"name":"ZEBU_SERVER"`) }}
            - {name: ZEBU_SERVER, value: "127.0.0.1:2181"}
            {{- end }}
            {{- if $needsTmp }}
            - {name: TMPDIR, value: /zebu-tmp}
            {{- end }}
            {{- include "zebu.extraEnv" . | indent 12 }}
          volumeMounts: {{- include "zebu.serverMounts" . | nindent 12 }}
            {{- if $needsTmp }}
            - {name: zebu-tmp, mountPath: /zebu-tmp}
            {{- end }}
          lifecycle:
            preStop:
              exec: {command: [bash, /chart/stop.sh]}
          resources: {{ toJson .Values.resources }}
          ports:
            - {name: client, containerPort: {{ include "zebu.clientPort" . }}}
            - {name: quorum, containerPort: 2888}
            - {name: election, containerPort: 3888}
            - {name: metrics, containerPort: 7000}
            {{- if .Values.etcd.enabled }}
            - {name: etcd, containerPort: 2379}
            {{- end }}
          # A server is ready when it is in sync with a leader.
          readinessProbe:
            exec: {command: [zebu, status, --only, --timeout, 4s]}
            periodSeconds: 5
            timeoutSeconds: 5
          # A server is alive unless it hangs. A restart does not help if there is no quorum.
          {{- range $probe, $failures := dict "startupProbe" 360 "livenessProbe" 12 }}
          {{ $probe }}:
            exec:
              command:
                - sh
                - -c
                - >-
                  case $(printf srvr | nc -w 4 127.0.0.1 2181) in
                  "" | *"no progress"*) exit 1 ;; esac
            periodSeconds: 5
            timeoutSeconds: 5
            failureThreshold: {{ $failures }}
            terminationGracePeriodSeconds: 30
          {{- end }}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        {{- with include "zebu.storageClass" . }}
        storageClassName: {{ ternary "" . (eq . "-") | quote }}
        {{- end }}
        resources:
          requests: {storage: {{ quote .Values.storage.size }}}
