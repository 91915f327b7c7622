{{- if .Values.backup.enabled }}
{{- $name := printf "%s-backup" .Release.Name -}}
apiVersion: batch/v1
kind: CronJob
metadata:
  name: {{ $name }}
spec:
  schedule: {{ quote .Values.backup.schedule }}
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      backoffLimit: 2
      template:
        metadata:
          labels: { app.kubernetes.io/name: {{ $name }} }
        spec:
          restartPolicy: Never
          {{- include "mini-dynamo.pod" . | nindent 10 }}
          containers:
            - name: backup
              {{- include "mini-dynamo.container" . | nindent 14 }}
              args:
                - backup
                - /backups
                - --keep={{ .Values.backup.keep }}
                - --retries=10
                - --config=/etc/mini-dynamo/nodes.json
              resources:
                {{- toYaml .Values.backup.resources | nindent 16 }}
              volumeMounts:
                - { name: backups, mountPath: /backups }
                {{- include "mini-dynamo.mounts" . | nindent 16 }}
          volumes:
            - name: backups
              persistentVolumeClaim: { claimName: {{ default $name .Values.backup.existingClaim }} }
            {{- include "mini-dynamo.volumes" . | nindent 12 }}
            {{- with .Values.tls.secretName }}
            - name: tls
              secret: { secretName: {{ quote . }}, items: [{ key: ca.crt, path: ca.crt }] }
            {{- end }}
{{- if not .Values.backup.existingClaim }}
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: {{ $name }}
  annotations: { helm.sh/resource-policy: keep }
spec:
  accessModes: [ReadWriteOnce]
  {{- with .Values.backup.className }}
  storageClassName: {{ quote . }}
  {{- end }}
  resources: { requests: { storage: {{ .Values.backup.size }} } }
{{- end }}
{{- end }}
