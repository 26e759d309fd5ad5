# Gives each pod its name, such as store-0.store.default.svc.cluster.local.
apiVersion: v1
kind: Service
metadata:
  name: store
spec:
  clusterIP: None
  publishNotReadyAddresses: true # the pods need each other to become ready
  selector: {app: store}
  ports:
    - {name: peers, port: 7000, targetPort: peers}
---
# For clients. Any ready pod takes any request.
apiVersion: v1
kind: Service
metadata:
  name: store-client
spec:
  selector: {app: store}
  ports:
    - {name: http, port: 80, targetPort: http}
