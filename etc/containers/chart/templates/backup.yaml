{{- if (.Values.backup).enabled }}
{{- if not .Values.backup.existingClaim }}
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: {{ .Release.Name }}-backups
  labels:
    {{- include "meerkat.labels" . | nindent 4 }}
  annotations:
    helm.sh/resource-policy: keep
spec:
  accessModes: [ ReadWriteOnce ]
  {{- with .Values.backup.className }}
  storageClassName: {{ quote . }}
  {{- end }}
  resources:
    requests: { storage: {{ .Values.backup.size | default "80Gi" | quote }} }
{{- end }}
---
apiVersion: batch/v1
kind: CronJob
metadata:
  name: {{ .Release.Name }}-backup
  labels:
    {{- include "meerkat.labels" . | nindent 4 }}
spec:
  schedule: {{ .Values.backup.schedule | default "30 3 * * *" | quote }}
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      backoffLimit: 2
      activeDeadlineSeconds: 43200      # a job that can't be placed must not hold up the next ones
      template:
        metadata:
          {{- include "meerkat.podMetadata" (dict "chart" . "labels" (include "meerkat.toolLabels" .)) | nindent 10 }}
        spec:
          restartPolicy: Never
          {{- include "meerkat.pod" . | nindent 10 }}
          # Only pods on one machine can share the first node's volume, and the socket on it.
          affinity:
            podAffinity:
              requiredDuringSchedulingIgnoredDuringExecution:
                - topologyKey: kubernetes.io/hostname
                  labelSelector:
                    matchLabels: { statefulset.kubernetes.io/pod-name: {{ .Release.Name }}-0 }
          containers:
            - name: backup
              {{- include "meerkat.container" . | nindent 14 }}
              args: [ meerkat-backup ]
              env:
                - { name: MEERKAT_BACKUP_KEEP, value: "{{ .Values.backup.keep | default 7 | int }}" }
              resources: { requests: { cpu: 100m, memory: 128Mi }, limits: { memory: 128Mi } }
              volumeMounts:
                - { name: data, subPath: run, mountPath: /run/meerkat }
                - { name: backups, mountPath: /var/backups/meerkat }
          volumes:
            - { name: data, persistentVolumeClaim: { claimName: data-{{ .Release.Name }}-0 } }
            - name: backups
              persistentVolumeClaim:
                claimName: {{ .Values.backup.existingClaim | default (print .Release.Name "-backups") | quote }}
{{- end }}
