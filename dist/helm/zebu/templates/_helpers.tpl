{{- define "zebu.appName" -}}
{{- .Values.nameOverride | default "zebu" | trunc 52 | trimSuffix "-" -}}
{{- end }}

{{- define "zebu.name" -}}
{{- $app := include "zebu.appName" . -}}
{{- $name := ternary .Release.Name (printf "%s-%s" .Release.Name $app) (contains $app .Release.Name) -}}
{{- .Values.fullnameOverride | default $name | trunc 52 | trimSuffix "-" -}}
{{- end }}

{{- /* The domain of the pods' names. */}}
{{- define "zebu.domain" -}}
{{ include "zebu.name" . }}-members.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}
{{- end }}

{{- define "zebu.selector" -}}
app.kubernetes.io/name: {{ include "zebu.appName" . | quote }}
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end }}

{{- define "zebu.ownLabels" -}}
{{ include "zebu.selector" . }}
app.kubernetes.io/version: {{ .Chart.AppVersion | quote }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
{{- end }}

{{- define "zebu.labels" -}}
{{ include "zebu.ownLabels" . }}
{{- include "zebu.userLabels" .Values.commonLabels }}
{{- end }}

{{- define "zebu.podLabels" -}}
{{- include "zebu.userLabels" (mergeOverwrite (dict) (.Values.commonLabels | default dict) (.Values.podLabels | default dict)) }}
{{- end }}

{{- /* The argument is a map of labels. Selectors depend on those of the chart. */}}
{{- define "zebu.userLabels" -}}
{{- range $key, $_ := . }}
{{- if regexMatch "^app\\.kubernetes\\.io/(name|instance|version|managed-by)$" $key }}
{{- fail (printf "labels: the chart sets %s itself" $key) }}
{{- end }}
{{- end }}
{{- include "zebu.strings" . }}
{{- end }}

{{- /* A value as text. toJson prints large numbers without an exponent. */}}
{{- define "zebu.text" -}}
{{ if kindIs "string" . }}{{ . }}{{ else }}{{ toJson . }}{{ end }}
{{- end }}

{{- /* A line for each entry of a map. Kubernetes takes only strings as values. */}}
{{- define "zebu.strings" -}}
{{- range $key, $value := . }}
{{ quote $key }}: {{ include "zebu.text" $value | quote }}
{{- end }}
{{- end }}

{{- /* A registry in the values replaces that of the repository. */}}
{{- define "zebu.image" -}}
{{- $image := .Values.image.repository }}
{{- with (.Values.global).imageRegistry | default .Values.image.registry }}
{{- $path := regexReplaceAll "^([^/]*[.:][^/]*|localhost)/" $image "" }}
{{- $image = printf "%s/%s" (trimSuffix "/" .) $path }}
{{- end }}
{{- $image }}:{{ .Values.image.tag | default .Chart.AppVersion }}
{{- with .Values.image.digest }}@{{ . }}{{ end }}
{{- end }}

{{- /* The class of an existing StatefulSet cannot change, so global values do not apply to it. */}}
{{- define "zebu.storageClass" -}}
{{- $class := (.Values.global).storageClass | default (.Values.global).defaultStorageClass }}
{{- if .Values.storage.ignoreGlobalClass }}{{ $class = "" }}{{ end }}
{{- with (lookup "apps/v1" "StatefulSet" .Release.Namespace (include "zebu.name" .)).spec }}
{{- $existing := (first .volumeClaimTemplates).spec }}
{{- $class = ternary (default "-" $existing.storageClassName) "" (hasKey $existing "storageClassName") }}
{{- end }}
{{- .Values.storage.className | default $class | default "" }}
{{- end }}

{{- /* The name of the pods' service account. It is empty for the namespace's default. */}}
{{- define "zebu.serviceAccount" -}}
{{- with .Values.serviceAccount }}
{{- .name | default (ternary (include "zebu.name" $) "" (not (not .create))) }}
{{- end }}
{{- end }}

{{- /* The name of the secret with the certificate. It is empty without TLS. */}}
{{- define "zebu.tlsSecret" -}}
{{- if .Values.tls.secretName }}{{ .Values.tls.secretName }}
{{- else if .Values.tls.issuerRef }}{{ include "zebu.name" . }}-tls
{{- end }}
{{- end }}

{{- define "zebu.clientPort" -}}
{{ if include "zebu.tlsSecret" . }}2281{{ else }}2181{{ end }}
{{- end }}

{{- /* Fields of the pods of servers and jobs. */}}
{{- define "zebu.pod" -}}
automountServiceAccountToken: {{ (.Values.serviceAccount).automount | default (.Values.serviceAccount).automountServiceAccountToken | default false }}
{{- with .Values.priorityClassName }}
priorityClassName: {{ quote . }}
{{- end }}
enableServiceLinks: false
securityContext: {{ toJson .Values.podSecurityContext }}
nodeSelector: {{ toJson .Values.nodeSelector }}
tolerations: {{ toJson .Values.tolerations }}
{{- $secrets := list }}
{{- range concat ((.Values.global).imagePullSecrets | default list) (.Values.image.pullSecrets | default list) }}
{{- if kindIs "map" . }}{{ $secrets = append $secrets .name }}{{ else }}{{ $secrets = append $secrets . }}{{ end }}
{{- end }}
{{- with uniq $secrets }}
imagePullSecrets:
  {{- range . }}
  - name: {{ quote . }}
  {{- end }}
{{- end }}
{{- end }}

{{- /* The argument is a list: the context, and whether the volumes may be missing. */}}
{{- define "zebu.volumes" -}}
{{- $optional := last . -}}
{{- with first . -}}
- name: chart
  configMap: {name: {{ include "zebu.name" . }}, optional: {{ $optional }}}
- name: super
  secret:
    secretName: {{ .Values.superSecret | default (printf "%s-super" (include "zebu.name" .)) }}
    optional: {{ $optional }}
{{- with include "zebu.tlsSecret" . }}
- name: tls
  secret: {secretName: {{ . }}, optional: {{ $optional }}}
{{- end }}
{{- end }}
{{- end }}

{{- /* Fields of the containers of servers and jobs. More variables may follow. */}}
{{- define "zebu.container" -}}
image: {{ include "zebu.image" . | quote }}
imagePullPolicy: {{ .Values.image.pullPolicy }}
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: {drop: [ALL]}
env:
  - {name: NAME, value: {{ include "zebu.name" . | quote }}}
  - {name: DOMAIN, value: {{ include "zebu.domain" . }}}
  - {name: TLS_DIR, value: "{{ if include "zebu.tlsSecret" . }}/tls{{ end }}"}
  - {name: SERVER_JVMFLAGS, value: {{ include "zebu.jvmFlags" . | trim | quote }}}
{{- end }}

{{- define "zebu.mounts" -}}
- {name: chart, mountPath: /chart}
- {name: super, mountPath: /super}
{{- if include "zebu.tlsSecret" . }}
- {name: tls, mountPath: /tls}
{{- end }}
{{- end }}

{{- /* The volumes of a server, except for its data. */}}
{{- define "zebu.serverVolumes" -}}
{{ include "zebu.volumes" (list . false) }}
{{- with (.Values.jaas).secretName }}
- {name: jaas, secret: {secretName: {{ quote . }}}}
{{- end }}
{{- with .Values.extraVolumes }}{{ toYaml . | nindent 0 }}{{ end }}
{{- end }}

{{- define "zebu.serverMounts" -}}
{{ include "zebu.mounts" . }}
- {name: data, mountPath: /data}
{{- if (.Values.jaas).secretName }}
- {name: jaas, mountPath: /jaas}
{{- end }}
{{- with .Values.extraVolumeMounts }}{{ toYaml . | nindent 0 }}{{ end }}
{{- end }}

{{- /* The last variables of a container that uses the store of backup.s3, and its envFrom. */}}
{{- define "zebu.storeEnv" -}}
{{- with ((.Values.backup).s3).endpoint }}
  - {name: AWS_ENDPOINT_URL, value: {{ quote . }}}
{{- end }}
{{- with ((.Values.backup).s3).secretName }}
envFrom: [{secretRef: {name: {{ quote . }}}}]
{{- end }}
{{- end }}

{{- /* The fields of the container that backup.upload need not set. */}}
{{- define "zebu.uploadDefaults" -}}
name: upload
securityContext:
  allowPrivilegeEscalation: false
  capabilities: {drop: [ALL]}
volumeMounts:
  - {name: backup, mountPath: /backup, readOnly: true}
{{- end }}

{{- define "zebu.jvmFlags" -}}
{{- if (.Values.jaas).secretName }}
{{- printf "-Djava.security.auth.login.config=/jaas/%s " (.Values.jaas.file | default "jaas.conf") }}
{{- with .Values.jaas.krb5File }}-Djava.security.krb5.conf=/jaas/{{ . }} {{ end }}
{{- end }}
{{- .Values.jvmFlags }}
{{- end }}

{{- /* The pods do not run the image's entry point, so its variables would have no effect. */}}
{{- define "zebu.extraEnv" -}}
{{- range concat (.Values.extraEnv | default list) (.Values.extraEnvVars | default list) }}
{{- if regexMatch "^((ZOO|ZOOKEEPER|ETCD|ALLOW)_.*|KAFKA_OPTS|NAME|DOMAIN|TLS_DIR|SERVER_JVMFLAGS)$" .name }}
{{- fail (printf "extraEnv: %s cannot be set: use config, jvmFlags, jaas or tls" .name) }}
{{- end }}
{{- $variable := deepCopy . }}
{{- if hasKey . "value" }}{{ $_ := set $variable "value" (include "zebu.text" .value) }}{{ end }}
- {{ toJson $variable }}
{{- end }}
{{- end }}

{{- /* zoo.cfg without the members. */}}
{{- define "zebu.config" -}}
dataDir=/data
reconfigEnabled=true
standaloneEnabled=false
quorumListenOnAllIPs=true
metricsProvider.className=org.apache.zookeeper.metrics.prometheus.PrometheusMetricsProvider
{{- if include "zebu.tlsSecret" . }}
secureClientPort=2281
ssl.keyStore.location=/tls
ssl.trustStore.location=/tls
ssl.clientAuth={{ ternary "need" "none" .Values.tls.clientAuth }}
sslQuorum=true
ssl.quorum.keyStore.location=/tls
ssl.quorum.trustStore.location=/tls
{{- end }}
{{- if .Values.etcd.enabled }}
etcd.clientPort=2379
etcd.clientPortAddress=0.0.0.0
{{- if include "zebu.tlsSecret" . }}
etcd.certFile=/tls/tls.crt
etcd.keyFile=/tls/tls.key
{{- if .Values.tls.clientAuth }}
etcd.trustedCAFile=/tls/ca.crt
etcd.clientCertAuth=true
{{- end }}
{{- end }}
{{- end }}
{{- if (.Values.jaas).secretName }}
authProvider.sasl=org.apache.zookeeper.server.auth.SASLAuthenticationProvider
{{- end }}
{{- $config := deepCopy (.Values.config | default dict) }}
{{- /* "helm upgrade --reuse-values" keeps this former default, whose cons shows all sessions. */}}
{{- if eq (get $config "4lw.commands.whitelist" | toString) "srvr,ruok,mntr,conf,cons" }}
{{- $_ := set $config "4lw.commands.whitelist" "srvr,ruok,mntr,conf" }}
{{- end }}
{{- /* The backup job reads from the AdminServers, so they listen on the network. */}}
{{- if (.Values.backup).claimName }}
{{- $_ := unset $config "admin.serverAddress" }}
{{- $needed := dict "zebu.admin.anonymous" "deny" "admin.enableServer" true "admin.snapshot.enabled" true }}
{{- if include "zebu.tlsSecret" . }}
{{- $_ := set $needed "admin.forceHttps" true }}
{{- if .Values.tls.clientAuth }}{{ $_ := set $needed "admin.needClientAuth" true }}{{ end }}
{{- end }}
{{- range $key, $value := $needed }}
{{- if ne (dig $key $value $config | toString) (toString $value) }}
{{- fail (printf "config: backups need %s=%v" $key $value) }}
{{- end }}
{{- $_ := set $config $key $value }}
{{- end }}
{{- end }}
{{- $reserved := "^(server\\..*|dynamicConfigFile|dataDir|(c|secureC)lientPort.*|(reconfig|standalone)Enabled)$" }}
{{- range $key, $value := $config }}
{{- if regexMatch $reserved $key }}{{ fail (printf "config: the chart sets %s itself" $key) }}{{ end }}
{{- /* These keys take yes and no, which YAML has turned into true and false. */}}
{{- if and (kindIs "bool" $value) (has $key (list "forceSync" "skipACL" "leaderServes")) }}
{{- $value = ternary "yes" "no" $value }}
{{- end }}
{{ $key }}={{ include "zebu.text" $value }}
{{- end }}
{{- end }}
