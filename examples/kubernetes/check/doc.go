// Package check tests the manifests of the example, and runs the service as they describe it. It
// is a module of its own, so that no other depends on the types of Kubernetes.
//
//	go test .                # the manifests and update.sh
//	go test -tags=pods -v .  # the scenario too: needs Linux, root and ip from iproute2
package check
