{{- if ne (toString (.Values.networkPolicy).enabled) "false" }}
{{- $config := .Values.config | default dict }}
{{- $memberPorts := list 2888 3888 (max 0 $config.observerMasterPort | int) | compact | uniq }}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ include "zebu.policyName" . }}
  labels: {{- include "zebu.labels" . | nindent 4 }}
spec:
  podSelector:
    matchLabels: {{- include "zebu.selector" . | nindent 6 }}
  policyTypes: [Ingress]
  ingress:
    # A server that joins through these ports gets all data, regardless of ACLs.
    - from:
        - podSelector:
            matchLabels: {{- include "zebu.selector" . | nindent 14 }}
        {{- range (.Values.networkPolicy).extraMembers }}
        - {{ toJson . }}
        {{- end }}
      ports:
        {{- range $memberPorts }}
        - {protocol: TCP, port: {{ . }}}
        {{- end }}
    {{- $otherPorts := (.Values.networkPolicy).otherPorts }}
    {{- if not $otherPorts }}{{ $otherPorts = include "zebu.otherPorts" . }}{{ end }}
    {{- if eq $otherPorts "open" }}
    {{- $limits := list "65536" }}
    {{- range $memberPorts }}{{ $limits = append $limits (printf "%05d" .) }}{{ end }}
    {{- $known := list (include "zebu.clientPort" . | int) 2379 7000 8080 }}
    {{- range $key, $value := $config }}
    {{- if hasSuffix "Port" $key }}{{ $known = append $known (max 0 $value | int) }}{{ end }}
    {{- end }}
    # A policy closes every port that it does not list. The single ports are for network plugins
    # that ignore endPort.
    - ports:
        {{- range $protocol := list "TCP" "UDP" }}
        {{- $first := 1 }}
        {{- range sortAlpha $limits }}
        {{- if lt $first (atoi .) }}
        - {protocol: {{ $protocol }}, port: {{ $first }}, endPort: {{ sub (atoi .) 1 }}}
        {{- end }}
        {{- $first = add1 (atoi .) }}
        {{- end }}
        {{- range $known | compact | uniq }}
        {{- if not (has . $memberPorts) }}
        - {protocol: {{ $protocol }}, port: {{ . }}}
        {{- end }}
        {{- end }}
        {{- end }}
    {{- end }}
{{- end }}
