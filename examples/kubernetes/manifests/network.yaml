# The service asks its clients for no password. And only the pods need to reach the peers' port.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: store
spec:
  podSelector:
    matchLabels: {app: store}
  policyTypes: [Ingress]
  ingress:
    - ports: [{port: peers}]
      from:
        - podSelector:
            matchLabels: {app: store}
    - ports: [{port: http}]
      from:
        - podSelector: {} # all pods of this namespace
