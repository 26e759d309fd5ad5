// Package check tests the manifests of the example, and runs the service as they describe it. It
// is a module of its own, so that no other depends on the types of Kubernetes.
//
//	go test .                # the manifests and update.sh
//	go test -tags=pods -v .  # the scenario too: needs Linux, root and ip from iproute2
//
// With -short, the scenario leaves out the lost majority, and -dnscache=30s gives it stale DNS
// answers.
//
// The manifests are decoded strictly into the types of Kubernetes 1.34, and compared with each
// other: peers, selectors, ports, the secret, probes, grace period and memory.
//
// The update runs against a model of the StatefulSet controller and the eviction API. One pod is
// down, has just lost its node, is being drained, or has just come back. No second pod may go then.
//
// The scenario plays the kubelet. It takes command, environment, user, probes, preStop and grace
// period from the manifests. Each pod has its own namespaces, and a new address at each start.
// While it is gone, its name does not resolve and its old address is silent. No pod may ask for a
// name outside the cluster's domain. Volumes are in memory.
//
// Four clients write and read through the ready pods while update.sh runs, and while the primary
// loses its node, loses its volume, and is drained. Each request must succeed within 10 s. It is
// repeated only after 503 or 504, or if its pod is lost. Then two volumes are lost, and the
// recovery job runs. All acknowledged writes must still be there.
package check
