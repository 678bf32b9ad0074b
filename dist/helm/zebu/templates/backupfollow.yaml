{{- if and ((.Values.backup).s3).url (not .Values.maintenance) }}
{{- $backup := .Values.backup }}
{{- $keep := $backup.keep | default 12 | int }}
{{- if not (and $backup.claimName $backup.s3.endpoint) }}
{{- fail "backup.s3.url needs backup.claimName and backup.s3.endpoint" }}
{{- else if or $backup.upload (lt $keep 2) }}
{{- fail "backup.s3.url cannot be combined with backup.upload or backup.keep=1" }}
{{- end }}
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ include "zebu.name" . }}-backup
  labels: {{- include "zebu.labels" . | nindent 4 }}
spec:
  replicas: 1
  strategy: {type: Recreate} # only one job can write to the volume
  selector:
    matchLabels:
      app.kubernetes.io/name: {{ include "zebu.appName" . }}-backup
      app.kubernetes.io/instance: {{ .Release.Name | quote }}
  template:
    metadata:
      labels:
        app.kubernetes.io/name: {{ include "zebu.appName" . }}-backup
        app.kubernetes.io/instance: {{ .Release.Name | quote }}
        {{- include "zebu.podLabels" . | indent 8 }}
      annotations:
        zebu/replicas: {{ .Values.replicas | quote }} # the job finds the servers only at its start
    spec:
      {{- include "zebu.pod" . | nindent 6 }}
      {{- with include "zebu.serviceAccount" . }}
      serviceAccountName: {{ quote . }}
      {{- end }}
      terminationGracePeriodSeconds: 60 # for the last transactions and their upload
      volumes: {{- include "zebu.volumes" (list . false) | nindent 8 }}
        - {name: backup, persistentVolumeClaim: {claimName: {{ quote $backup.claimName }}}}
        - {name: tmp, emptyDir: {}}
      containers:
        - name: backup
          command:
            - bash
            - /chart/backup.sh
            - {{ quote $keep }}
            - --follow
            - --metrics=:7001
            - {{ print "--upload=" $backup.s3.url | quote }}
            {{- range $backup.s3.encryptTo }}
            - {{ print "--encrypt-to=" . | quote }}
            {{- end }}
            {{- if $backup.s3.cloudRole }}
            - --s3-cloud-role
            {{- end }}
            {{- if $backup.s3.virtualHosted }}
            - --s3-virtual-hosted
            {{- end }}
          ports: [{name: backup-metrics, containerPort: 7001}]
          {{- include "zebu.container" . | nindent 10 }}
            - name: ADMIN_PORT
              value: {{ dig "admin.serverPort" 8080 (.Values.config | default dict) | quote }}
            {{- with $backup.extraEnv }}{{ toYaml . | nindent 12 }}{{ end }}
          {{- include "zebu.storeEnv" . | indent 10 }}
          volumeMounts: {{- include "zebu.mounts" . | nindent 12 }}
            - {name: backup, mountPath: /backup}
            - {name: tmp, mountPath: /tmp}
          resources: {{ $backup.resources | default dict | toJson }}
{{- end }}
