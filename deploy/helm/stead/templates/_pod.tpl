{{/* The pod template of both variants. */}}
{{- define "stead.pod" -}}
{{- $isDeployment := eq .Values.variant "deployment" -}}
metadata:
  labels:
    {{- include "stead.labels" . | nindent 4 }}
  annotations:
    # A node reads its settings when it starts.
    checksum/settings: {{ include "stead.settings" . | sha256sum | quote }}
    {{- with .Values.podAnnotations }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
spec:
  # The 30 s are for the preStop delay and for the transfer of leaderships.
  terminationGracePeriodSeconds: {{ add .Values.handoverTimeoutSeconds (mul 2 .Values.stopTimeoutSeconds) 30 }}
  automountServiceAccountToken: false
  enableServiceLinks: false
  {{- with .Values.image.pullSecrets }}
  imagePullSecrets:
    {{- range . }}
    - name: {{ quote . }}
    {{- end }}
  {{- end }}
  {{- with .Values.nodeSelector }}
  nodeSelector:
    {{- toYaml . | nindent 4 }}
  {{- end }}
  {{- with (.Values.regions).names }}
  affinity:
    nodeAffinity:
      requiredDuringSchedulingIgnoredDuringExecution:
        nodeSelectorTerms:
          - matchExpressions:
              - key: topology.kubernetes.io/region
                operator: In
                values: {{ toJson . }}
  {{- end }}
  {{- with .Values.tolerations }}
  tolerations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
  {{- with .Values.priorityClassName }}
  priorityClassName: {{ quote . }}
  {{- end }}
  securityContext:
    runAsNonRoot: true
    runAsUser: 65532
    runAsGroup: 65532
    fsGroup: 65532
    fsGroupChangePolicy: OnRootMismatch
    seccompProfile:
      type: RuntimeDefault
  topologySpreadConstraints:
    - topologyKey: kubernetes.io/hostname
      minDomains: 3
      whenUnsatisfiable: DoNotSchedule
      {{- include "stead.spread" . | nindent 6 }}
    - topologyKey: topology.kubernetes.io/zone
      whenUnsatisfiable: ScheduleAnyway
      {{- include "stead.spread" . | nindent 6 }}
    {{- if (.Values.regions).names }}
    - topologyKey: topology.kubernetes.io/region
      minDomains: {{ len .Values.regions.names }}
      whenUnsatisfiable: DoNotSchedule
      {{- include "stead.spread" . | nindent 6 }}
    {{- end }}
  containers:
    - name: stead
      image: {{ printf "%s:%s" .Values.image.repository (.Values.image.tag | default .Chart.AppVersion) | quote }}
      envFrom:
        - configMapRef:
            name: {{ include "stead.name" . }}
      env:
        - name: STEAD_CLUSTER_SECRET
          valueFrom:
            secretKeyRef:
              name: {{ quote .Values.secretName }}
              key: cluster-secret
        - name: STEAD_CLUSTER_ADVERTISE
          valueFrom:
            fieldRef:
              fieldPath: status.podIP
        - name: STEAD_CLUSTER_ZONE
          valueFrom:
            fieldRef:
              fieldPath: metadata.labels['topology.kubernetes.io/zone']
        {{- if not (or $isDeployment (hasKey .Values.settings "STEAD_CLUSTER_GRACE")) }}
        - name: STEAD_CLUSTER_GRACE
          value: 5m
        {{- end }}
        - name: STEAD_CLUSTER_MACHINE
          valueFrom:
            fieldRef:
              fieldPath: spec.nodeName
        - name: STEAD_CLUSTER_HANDOVER
          value: {{ ternary "replicas" "as-needed" $isDeployment }}
        - name: STEAD_NODE_WORKER_THREADS
          valueFrom:
            resourceFieldRef:
              containerName: stead
              resource: requests.cpu
              divisor: "1"
        - name: STEAD_MEMORY_TOTAL
          valueFrom:
            resourceFieldRef:
              containerName: stead
              resource: limits.memory
              divisor: "1"
        {{- if (.Values.regions).names }}
        - name: STEAD_CLUSTER_REGION
          valueFrom:
            fieldRef:
              fieldPath: metadata.labels['topology.kubernetes.io/region']
        {{- end }}
        {{- if (.Values.standby).peer }}
        - name: STEAD_STANDBY_TOKEN
          valueFrom:
            secretKeyRef:
              name: {{ quote .Values.secretName }}
              key: standby-token
        {{- end }}
      ports:
        - name: ingress
          containerPort: 8080
        - name: admin
          containerPort: 8081
        - name: monitoring
          containerPort: 8083
        - name: peers
          containerPort: 8082
        - name: gossip
          containerPort: 8082
          protocol: UDP
      startupProbe:
        httpGet:
          path: /healthz
          port: monitoring
        periodSeconds: 1
        timeoutSeconds: 2
        failureThreshold: 60
      livenessProbe:
        httpGet:
          path: /healthz
          port: monitoring
        periodSeconds: 10
        timeoutSeconds: 5
        failureThreshold: 6
      readinessProbe:
        httpGet:
          path: /readyz?replicated
          port: monitoring
        periodSeconds: 1
        timeoutSeconds: 2
        failureThreshold: 3
      lifecycle:
        preStop:
          sleep:
            seconds: 5
      resources:
        requests:
          cpu: {{ quote .Values.resources.cpu }}
          memory: {{ quote .Values.resources.memory }}
          {{- if $isDeployment }}
          ephemeral-storage: {{ quote .Values.storage.ephemeralSize }}
          {{- end }}
        limits:
          memory: {{ quote .Values.resources.memory }}
      securityContext:
        allowPrivilegeEscalation: false
        readOnlyRootFilesystem: true
        capabilities:
          drop:
            - ALL
      volumeMounts:
        - name: data
          mountPath: /data
  {{- if (.Values.standby).peer }}
        - name: tls
          mountPath: /tls
          readOnly: true
  volumes:
    - name: tls
      secret:
        secretName: {{ quote .Values.standby.tlsSecretName }}
  {{- end }}
  {{- if $isDeployment }}
  volumes:
    - name: data
      emptyDir: {}
  {{- end }}
{{- end }}

{{/* What the spreads over machines, zones and regions share. */}}
{{- define "stead.spread" -}}
maxSkew: 1
nodeTaintsPolicy: Honor
{{- if eq .Values.variant "deployment" }}
matchLabelKeys:
  - pod-template-hash
{{- end }}
labelSelector:
  matchLabels:
    {{- include "stead.labels" . | nindent 4 }}
{{- end }}
