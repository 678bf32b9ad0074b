{{- define "zebu.policyName" -}}
{{ include "zebu.name" . }}-member-ports
{{- end }}

{{- /*
The default of networkPolicy.otherPorts, which keeps these ports as reachable as they are. Policies
add up: "open" would override the operator's policies, and without one, "closed" blocks all clients.
*/}}
{{- define "zebu.otherPorts" -}}
{{- $lookup := "zebu: if forbidden, set networkPolicy.otherPorts or networkPolicy.enabled=false" }}
{{- $list := include $lookup (list . "networking.k8s.io/v1/NetworkPolicy") | fromJson }}
{{- $own := dict }}
{{- $selectors := list }}
{{- range get $list "items" | default list }}
  {{- if eq .metadata.name (include "zebu.policyName" $) }}
    {{- $own = . }}
  {{- else if has "Ingress" (.spec.policyTypes | default (list "Ingress")) }}
    {{- $selectors = append $selectors (.spec.podSelector | default dict) }}
  {{- end }}
{{- end }}
{{- $isOpen := gt (len (dig "spec" "ingress" list $own)) 1 }}
{{- $selected := "" }}
{{- if $selectors }}{{ $selected = include "zebu.selectedPods" (list . $selectors) }}{{ end }}
{{- /* To "helm template", everything is an installation. Its users then disable bootstrap. */}}
{{- $isUpgrade := or .Release.IsUpgrade (and (not $list) (not .Values.bootstrap)) }}
{{- $otherKinds := "/(Cilium|CiliumClusterwide|Global|BaselineAdmin|Cluster)?NetworkPolicy$" }}
{{- $doubt := "" }}
{{- if and $isUpgrade (not $list) }}
  {{- $doubt = "the chart cannot see the cluster's policies" }}
{{- else if and (contains "y" $selected) (contains "n" $selected) }}
  {{- $doubt = "your policies select only some of the pods, or only their old or new labels" }}
{{- else if and (contains "y" $selected) $isOpen }}
  {{- $doubt = "one of your policies selects the pods, but the chart's policy opens their ports" }}
{{- else if not (or $isOpen (contains "y" $selected)) }}
  {{- range $kind := .Capabilities.APIVersions }}
    {{- if and (regexMatch $otherKinds $kind) (not (hasPrefix "networking.k8s.io/" $kind)) }}
      {{- $others := include $lookup (list $ $kind) | fromJson }}
      {{- if or (not $others) (get $others "items") }}
        {{- $doubt = printf "the chart cannot evaluate policies of the kind %s" $kind }}
      {{- end }}
    {{- end }}
  {{- end }}
{{- end }}
{{- with $doubt }}
  {{- $advice := "Set it to closed if your own network policies admit the clients, or else to open" }}
  {{- fail (printf "networkPolicy.otherPorts is required, because %s. %s" . $advice) }}
{{- end }}
{{- ternary "closed" "open" (contains "y" $selected) }}
{{- end }}

{{- /*
The argument is a list: the context, and GROUP/VERSION/KIND. The result is an empty object without a
cluster. A template cannot catch the error of a lookup, but Helm prints this name with it.
*/}}
{{- define "zebu: if forbidden, set networkPolicy.otherPorts or networkPolicy.enabled=false" -}}
{{ lookup (dir (last .)) (base (last .)) (first .).Release.Namespace "" | toJson }}
{{- end }}

{{- /*
The argument is a list: the context, and label selectors. The result has y or n for each running
and each future pod: whether any of them selects it.
*/}}
{{- define "zebu.selectedPods" -}}
{{- $selectors := last . }}
{{- with $chart := first . }}
{{- range $index := until (int .Values.replicas) }}
  {{- $name := printf "%s-%d" (include "zebu.name" $chart) $index }}
  {{- $future := print (include "zebu.ownLabels" $chart) (include "zebu.podLabels" $chart) | fromYaml }}
  {{- $_ := set $future "statefulset.kubernetes.io/pod-name" $name }}
  {{- $_ := set $future "apps.kubernetes.io/pod-index" (toString $index) }}
  {{- $running := lookup "v1" "Pod" $chart.Release.Namespace $name | dig "metadata" "labels" dict }}
  {{- range $labels := list $future $running | compact }}
    {{- $answer := "n" }}
    {{- range $selectors }}
      {{- if not (include "zebu.mismatches" (list . $labels)) }}{{ $answer = "y" }}{{ end }}
    {{- end }}
    {{- $answer }}
  {{- end }}
{{- end }}
{{- end }}
{{- end }}

{{- /* The argument is a list: a selector, and labels. The result is empty if it selects them. */}}
{{- define "zebu.mismatches" -}}
{{- $labels := last . }}
{{- range $key, $value := (first .).matchLabels }}
  {{- if not (and (hasKey $labels $key) (eq (get $labels $key) $value)) }}{{ $key }}{{ end }}
{{- end }}
{{- range (first .).matchExpressions }}
  {{- $isFound := hasKey $labels .key }}
  {{- if .values }}{{ $isFound = and $isFound (has (get $labels .key) .values) }}{{ end }}
  {{- if ne $isFound (has .operator (list "In" "Exists")) }}{{ .key }}{{ end }}
{{- end }}
{{- end }}
