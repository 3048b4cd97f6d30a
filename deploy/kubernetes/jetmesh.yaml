# Two relays: one works, the other takes over. The secret jetmesh holds the variables of deploy/jetmesh.env.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: jetmesh
  labels: {app.kubernetes.io/name: jetmesh, app.kubernetes.io/component: serve}
spec:
  replicas: 2
  selector:
    matchLabels: {app.kubernetes.io/name: jetmesh, app.kubernetes.io/component: serve}
  minReadySeconds: 10 # a release that exits at its start does not replace the running one
  strategy:
    rollingUpdate: {maxUnavailable: 0, maxSurge: 1}
  template:
    metadata:
      labels: {app.kubernetes.io/name: jetmesh, app.kubernetes.io/component: serve}
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      terminationGracePeriodSeconds: 60 # SIGTERM drains: handlers have 30 s to finish
      securityContext:
        runAsNonRoot: true
        runAsUser: 65534
        runAsGroup: 65534
        seccompProfile: {type: RuntimeDefault}
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: {app.kubernetes.io/name: jetmesh, app.kubernetes.io/component: serve}
      containers:
        - name: jetmesh
          image: jetmesh:VERSION
          args: [serve]
          env:
            - {name: JETMESH_ROLES, value: "relay,commands,saga,webhook,admin"}
            - {name: JETMESH_LISTEN, value: ":9464"}
            - {name: JETMESH_ADMIN_LISTEN, value: ":8080"}
            - name: NAMESPACE
              valueFrom: {fieldRef: {fieldPath: metadata.namespace}}
            - name: JETMESH_ADMIN_HOSTS # the names of the Service; add that of your Ingress
              value: jetmesh,jetmesh.$(NAMESPACE),jetmesh.$(NAMESPACE).svc,jetmesh.$(NAMESPACE).svc.cluster.local
          envFrom:
            - secretRef: {name: jetmesh}
          ports:
            - {name: metrics, containerPort: 9464}
            - {name: admin, containerPort: 8080}
          startupProbe: # a database that is down is no reason to restart
            httpGet: {path: /livez, port: metrics}
            periodSeconds: 2
            failureThreshold: 30
          livenessProbe:
            httpGet: {path: /livez, port: metrics}
            timeoutSeconds: 5
          readinessProbe: # not /readyz: the console must stay reachable while NATS or Postgres is down
            httpGet: {path: /livez, port: admin}
            periodSeconds: 5
            timeoutSeconds: 5
          lifecycle:
            preStop: # until the Service no longer sends requests to this pod
              sleep: {seconds: 5}
          resources:
            requests: {cpu: 250m, memory: 128Mi}
            limits: {memory: 512Mi}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: jetmesh
spec:
  minAvailable: 1
  selector:
    matchLabels: {app.kubernetes.io/name: jetmesh, app.kubernetes.io/component: serve}
---
apiVersion: v1
kind: Service
metadata:
  name: jetmesh
  labels: {app.kubernetes.io/name: jetmesh}
spec:
  selector: {app.kubernetes.io/name: jetmesh, app.kubernetes.io/component: serve}
  ports:
    - {name: admin, port: 8080, targetPort: admin}
    - {name: metrics, port: 9464, targetPort: metrics} # any one pod: scrape the pods instead, as podmonitor.yaml does
