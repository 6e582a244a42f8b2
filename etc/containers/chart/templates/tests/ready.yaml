# For `helm test`: each node is ready.
apiVersion: v1
kind: Pod
metadata:
  name: {{ .Release.Name }}-test
  {{- $hook := dict "helm.sh/hook" "test" "helm.sh/hook-delete-policy" "before-hook-creation,hook-succeeded" }}
  {{- include "meerkat.podMetadata" (dict "chart" . "labels" (include "meerkat.toolLabels" .) "annotations" $hook) | nindent 2 }}
spec:
  restartPolicy: Never
  {{- include "meerkat.pod" . | nindent 2 }}
  containers:
    - name: test
      {{- include "meerkat.container" . | nindent 6 }}
      command: [ curl, --fail-early, --fail, --silent, --show-error, --max-time, "30" ]
      args:
        {{- range until (int .Values.replicas) }}
        - http://{{ $.Release.Name }}-{{ . }}.{{ $.Release.Name }}-nodes:5280/ready
        {{- end }}
      resources: { requests: { cpu: 10m, memory: 32Mi }, limits: { memory: 32Mi } }
