#!/bin/sh
# Replaces the pods that run an earlier template, each only while the others can do without it.
# Run it after `kubectl apply`, in the namespace of your context. It is safe to run it again.
set -eu

field() { kubectl get "$1" -o "jsonpath={$2}"; }

await() {
	tries=0
	until "$@"; do
		if [ $((tries += 1)) -ge 600 ]; then
			echo "gave up: $*" >&2
			exit 1
		fi
		sleep 2
	done
}

observed() {
	[ "$(field statefulset/store .status.observedGeneration)" -ge "$generation" ]
}

# The pod of a dead node counts as ready for most of a minute, so this also asks the hosts. A pod
# is available when it has been ready for minReadySeconds.
settled() {
	kubectl exec "$1" -- /kvctl status -wait insync -timeout 5s >/dev/null &&
		[ "$(field statefulset/store .status.availableReplicas)" = "$replicas" ]
}

# Unlike a deletion, an eviction keeps to the disruption budget. So it fails beside a drain.
evict() {
	printf '{"apiVersion":"policy/v1","kind":"Eviction","metadata":{"name":"%s"}}' "$1" |
		kubectl create --raw "/api/v1/namespaces/$namespace/pods/$1/eviction" -f - >/dev/null
}

replaced() {
	[ "$(field "pod/$1" .metadata.labels.controller-revision-hash)" = "$revision" ] && return
	settled "$1" && evict "$1"
	return 1
}

namespace=$(field statefulset/store .metadata.namespace)
replicas=$(field statefulset/store .spec.replicas)
generation=$(field statefulset/store .metadata.generation)
await observed
revision=$(field statefulset/store .status.updateRevision)

number=$replicas
while [ $((number -= 1)) -ge 0 ]; do
	echo "updating store-$number"
	await replaced "store-$number"
done
await settled store-0
echo "all pods run revision $revision"
