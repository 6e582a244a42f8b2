apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ .Release.Name }}
  labels:
    {{- include "meerkat.labels" . | nindent 4 }}
data:
  10-chart.yml: |
    {{- include "meerkat.settings" . | nindent 4 }}
  {{- with .Values.settings }}
  20-settings.yml: |
    {{- if kindIs "string" . }}
    {{- nindent 4 . }}
    {{- else }}
    {{- include "meerkat.checkOrder" . }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
  {{- end }}
