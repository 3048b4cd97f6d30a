# Tables, then streams: once with each release, before jetmesh.yaml. Its name is new each time: kubectl create, not apply.
# Before an upgrade, scale the relays and handlers to 0, and back up: see docs/operating/upgrade.md.
# These are the parts of `jetmesh setup`, kept apart so that each container has only one server's password.
# Kustomize needs a fixed name: see docs/operating/install.md#kustomize.
apiVersion: batch/v1
kind: Job
metadata:
  generateName: jetmesh-setup-
  labels: {app.kubernetes.io/name: jetmesh, app.kubernetes.io/component: setup}
spec:
  backoffLimit: 5
  ttlSecondsAfterFinished: 86400
  template:
    metadata:
      labels: {app.kubernetes.io/name: jetmesh, app.kubernetes.io/component: setup}
    spec:
      restartPolicy: Never
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext: &pod
        runAsNonRoot: true
        runAsUser: 65534
        runAsGroup: 65534
        seccompProfile: {type: RuntimeDefault}
      initContainers:
        - name: migrate
          image: jetmesh:VERSION
          args: [migrate, up]
          env:
            - name: JETMESH_DATABASE_URL
              valueFrom: {secretKeyRef: {name: jetmesh, key: JETMESH_DATABASE_URL}}
          securityContext: &container
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
      containers:
        - name: topology
          image: jetmesh:VERSION
          args: [topology, apply]
          env:
            - name: JETMESH_NATS_URL # only admin may make streams
              valueFrom: {secretKeyRef: {name: jetmesh, key: JETMESH_ADMIN_NATS_URL}}
          securityContext: *container
