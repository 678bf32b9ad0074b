{{- if (.Values.serviceAccount).create }}
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ include "zebu.serviceAccount" . | quote }}
  labels: {{- include "zebu.labels" . | nindent 4 }}
  {{- with .Values.serviceAccount.annotations }}
  annotations: {{- include "zebu.strings" . | indent 4 }}
  {{- end }}
{{- end }}
