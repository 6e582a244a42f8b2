{{/* A selector can't be changed, so these labels have no version. */}}
{{- define "meerkat.selector" -}}
app.kubernetes.io/name: meerkat
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end }}

{{- define "meerkat.releaseLabels" -}}
app.kubernetes.io/version: {{ .Chart.AppVersion | quote }}
app.kubernetes.io/managed-by: {{ .Release.Service | quote }}
helm.sh/chart: {{ printf "%s-%s" .Chart.Name .Chart.Version | replace "+" "_" | quote }}
{{- end }}

{{- define "meerkat.labels" -}}
{{ include "meerkat.selector" . }}
{{ include "meerkat.releaseLabels" . }}
{{- end }}

{{/* A map in JSON, with its numbers and truth values as the text that Kubernetes requires. */}}
{{- define "meerkat.texts" -}}
{{- $texts := dict }}
{{- range $key, $value := . }}
{{- $_ := set $texts $key (kindIs "string" $value | ternary $value (toJson $value)) }}
{{- end }}
{{- toJson $texts }}
{{- end }}

{{/* Takes the chart's context, and the pod's own labels and annotations. */}}
{{- define "meerkat.podMetadata" -}}
labels: {{ include "meerkat.texts" (merge (fromYaml .labels) (.chart.Values.podLabels | default dict)) }}
annotations: {{ include "meerkat.texts" (merge (.annotations | default dict) (.chart.Values.podAnnotations | default dict)) }}
{{- end }}

{{/* For pods that are no nodes, and so must not match the selector. */}}
{{- define "meerkat.toolLabels" -}}
app.kubernetes.io/name: meerkat-tools
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{ include "meerkat.releaseLabels" . }}
{{- end }}

{{/* What all pods have. `helm upgrade --reuse-values` knows no defaults that are newer than the installation. */}}
{{- define "meerkat.pod" -}}
automountServiceAccountToken: false
enableServiceLinks: false
{{- with .Values.serviceAccountName }}
serviceAccountName: {{ quote . }}
{{- end }}
{{- with .Values.priorityClassName }}
priorityClassName: {{ quote . }}
{{- end }}
{{- with .Values.image.pullSecrets }}
imagePullSecrets:
  {{- range . }}
  - {{ kindIs "map" . | ternary . (dict "name" (toString .)) | toJson }}
  {{- end }}
{{- end }}
{{- with .Values.nodeSelector }}
nodeSelector: {{ include "meerkat.texts" . }}
{{- end }}
{{- with .Values.tolerations }}
tolerations: {{ toJson . }}
{{- end }}
{{- with .Values.podSecurityContext }}
securityContext: {{ toJson . }}
{{- else }}
securityContext:
  runAsNonRoot: true
  fsGroup: 5222
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: { type: RuntimeDefault }
  sysctls: [ { name: net.ipv4.ip_unprivileged_port_start, value: "443" } ]
{{- end }}
{{- end }}

{{/* What all containers have. A colon before the last slash is that of the registry's port. */}}
{{- define "meerkat.container" -}}
{{- $image := .Values.image.name }}
{{- $tag := .Values.image.tag }}
{{- if and $tag (not (regexMatch "@|:[^/]*$" $image)) }}
{{- $image = printf "%s:%v" $image (kindIs "string" $tag | ternary $tag (int64 $tag)) }}
{{- end -}}
image: {{ quote $image }}
imagePullPolicy: {{ .Values.image.pullPolicy }}
{{- with .Values.securityContext }}
securityContext: {{ toJson . }}
{{- else }}
securityContext: { allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: { drop: [ ALL ] } }
{{- end }}
{{- end }}

{{/* The server may use all memory up to the limit, so that is also the request. */}}
{{- define "meerkat.resources" -}}
{{- $all := .Values.resources | default dict | deepCopy }}
{{- with ($all.limits).memory }}
{{- $_ := set $all "requests" (merge ($all.requests | default dict) (dict "memory" .)) }}
{{- end }}
{{- toJson $all }}
{{- end }}

{{- define "meerkat.clusterSecret" -}}
{{ .Values.clusterSecret | default .Release.Name | quote }}
{{- end }}

{{/* The settings that follow from the values. */}}
{{- define "meerkat.settings" -}}
server: { workers: {{ int .Values.workers }} }
log: { format: json }
limits: { keepalive: {{ .Values.keepalive | quote }} }
storage:
  backends:
    pgsql:
      port: {{ int .Values.database.port }}
      database: {{ .Values.database.name | quote }}
      user: {{ .Values.database.user | quote }}
      {{- if .Values.database.caKey }}
      root_certificate: /etc/meerkat/secrets/db-ca.pem
      {{- end }}
{{- if .Values.serviceMonitor.enabled }}
{{- $private := list "10.0.0.0/8" "172.16.0.0/12" "192.168.0.0/16" "100.64.0.0/10" "fc00::/7" }}
listeners:
  - port: 5280
    trusted: {{ concat (list "127.0.0.0/8" "::1/128") (.Values.serviceMonitor.from | default $private) | toJson }}
{{- end }}
{{- with .Values.certificates }}
domains:
  {{- range $domain, $secret := . }}
  {{ $domain | quote }}: { type: people, certificate: "/etc/meerkat/certs/{{ $domain }}" }
  {{- end }}
{{- end }}
{{- if .Values.s3.url }}
host_types:
  people:
    plugins:
      s3:
        url: {{ .Values.s3.url | quote }}
        region: {{ .Values.s3.region | quote }}
        key: {{ required "s3.url needs s3.key" .Values.s3.key | quote }}
        secret: { file: /etc/meerkat/secrets/s3-secret }
{{- end }}
{{- end }}

{{/* The first rule that matches decides. Sorting does no harm if all do the same, or if their names are numbered. */}}
{{- define "meerkat.checkOrder" -}}
{{- range $key, $value := . }}
{{- if kindIs "map" $value }}
{{- if and (has $key (list "firewall" "push")) (kindIs "map" $value.rules) }}
{{- $actions := list }}
{{- $isNumbered := true }}
{{- range $name, $rule := $value.rules }}
{{- $action := $rule | default dict | dig "action" "" }}
{{- $actions = append $actions (eq $action "limit" | ternary $name $action) }}
{{- $isNumbered = and $isNumbered (regexMatch "^[0-9]" $name) }}
{{- end }}
{{- if and (gt (len (uniq $actions)) 1) (not $isNumbered) }}
{{- fail (printf "Helm would sort the rules of %s by name. Write `settings: |`, so that they keep their order" $key) }}
{{- end }}
{{- end }}
{{- include "meerkat.checkOrder" $value }}
{{- end }}
{{- end }}
{{- end }}
