{{- $pods := list }}
{{- range until (int .Values.replicas) }}
{{- $pods = append $pods (printf "%s-%d" (include "zebu.name" $) .) }}
{{- end }}
{{- range $key, $pod := pick .Values "maintenance" "paused" }}
{{- if and $pod (not (has $pod $pods)) }}
{{- fail (printf "%s: expected one of %s" $key (join ", " $pods)) }}
{{- end }}
{{- end }}
{{- if .Values.maintenance }}
{{- $pod := .Values.maintenance }}
# This pod has the volumes of one server, for commands that need a stopped server.
apiVersion: v1
kind: Pod
metadata:
  name: {{ $pod }}-maintenance
  labels:
    app.kubernetes.io/name: {{ include "zebu.appName" . | trunc 51 }}-maintenance
    app.kubernetes.io/instance: {{ .Release.Name | quote }}
    {{- include "zebu.podLabels" . | indent 4 }}
spec:
  {{- include "zebu.pod" . | nindent 2 }}
  {{- with include "zebu.serviceAccount" . }}
  serviceAccountName: {{ quote . }}
  {{- end }}
  terminationGracePeriodSeconds: 1 # as process 1, sleep ignores SIGTERM
  volumes: {{- include "zebu.serverVolumes" . | nindent 4 }}
    - {name: data, persistentVolumeClaim: {claimName: data-{{ $pod }}}}
    {{- with (.Values.backup).claimName }}
    - {name: zebu-backup, persistentVolumeClaim: {claimName: {{ quote . }}}}
    {{- end }}
    - {name: scratch, emptyDir: {}}
  containers:
    - name: zebu
      command: [sleep, 365d]
      {{- include "zebu.container" . | nindent 6 }}
        {{- if not (include "zebu.extraEnv" . | contains `"name":"TMPDIR"`) }}
        - {name: TMPDIR, value: /scratch}
        {{- end }}
        {{- include "zebu.extraEnv" . | indent 8 }}
      {{- include "zebu.storeEnv" . | indent 6 }}
      volumeMounts: {{- include "zebu.serverMounts" . | nindent 8 }}
        {{- if (.Values.backup).claimName }}
        - {name: zebu-backup, mountPath: /backup, readOnly: true}
        {{- end }}
        - {name: scratch, mountPath: /scratch}
      resources: {{ toJson .Values.resources }}
{{- end }}
