# For the Prometheus Operator. Each pod is scraped on its own: through the Service, a scrape may reach only the standby relay.
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: jetmesh
  labels: {app.kubernetes.io/name: jetmesh}
spec:
  selector:
    matchLabels: {app.kubernetes.io/name: jetmesh, app.kubernetes.io/component: serve}
  podMetricsEndpoints:
    - port: metrics
      honorLabels: true # keeps the label "endpoint" of webhook metrics, which the operator also sets
