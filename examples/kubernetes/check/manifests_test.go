package check

import (
	"errors"
	"maps"
	"path"
	"reflect"
	"slices"
	"strings"
	"testing"

	apps "k8s.io/api/apps/v1"
	core "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
)

const (
	requestSeconds  = 10 // requestTimeout of the service
	handOverSeconds = 10 // what Host.Close allows
)

// The manifests fit the types of Kubernetes, and each other.
func TestManifests(t *testing.T) { must(t, review(readAll(t))) }

func TestMistakesAreFound(t *testing.T) {
	text := readAll(t)
	for _, c := range []struct{ right, wrong, want string }{
		{"preStop:", "prestop:", "unknown field"},
		{"replicas: 3", "replicas: three", "cannot unmarshal"},
		{"replicas: 3", "replicas: 3\n  replicas: 3", "already set"},
		{"policy/v1", "policy/v1beta1", "not expected"},
		{"replicas: 3", "replicas: 5", "-peers"},
		{"store-1.$(DOMAIN):", "store-1.store:", "-peers"},
		{`cluster.local."`, `cluster.local"`, "-peers"},
		{"type: OnDelete", "type: RollingUpdate", "update.sh"},
		{"serviceName: store", "serviceName: other", "headless"},
		{": Parallel", ": OrderedReady", "together"},
		{"Addresses: true", "Addresses: false", "before they are ready"},
		{"selector: {app: store}", "selector: {app: other}", "selector"},
		{"containerPort: 7000", "containerPort: 7001", "-listen"},
		{"targetPort: http", "targetPort: peers", "-http"},
		{"[{port: peers}]", "[{port: peer}]", "network policy"},
		{"name: HESSONITE_SECRET", "name: SECRET", "HESSONITE_SECRET"},
		{"key: secret}", "key: secret, optional: true}", "HESSONITE_SECRET"},
		{"path: /livez", "path: /readyz", "/livez"},
		{"failureThreshold: 6\n", "failureThreshold: 1\n", "failover"},
		{"PeriodSeconds: 40", "PeriodSeconds: 20", "grace period"},
		{"maxUnavailable: 1", "maxUnavailable: 2", "budget"},
		{"MiB}", "0MiB}", "GOMEMLIMIT"},
		{"- -dir=/var/lib/store/kv", "- -dir=/kv", "volume"},
		{"store/kv, -yes", "store, -yes", "job"},
	} {
		err := review(strings.Replace(text, c.right, c.wrong, 1))
		if err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%q: got %v, want an error with %q", c.wrong, err, c.want)
		}
	}
}

// rules collects those that the manifests break.
type rules struct {
	*manifests
	broken []error
}

func review(text string) error {
	m, err := parse(text)
	if err != nil {
		return err
	}
	r := rules{manifests: m}
	r.names()
	r.ports()
	r.secret()
	r.disruptions()
	r.resources()
	return errors.Join(r.broken...)
}

func (r *rules) want(ok bool, rule string) {
	if !ok {
		r.broken = append(r.broken, errors.New(rule))
	}
}

func (r *rules) names() {
	set := r.set.Spec
	var peers []string
	for _, name := range r.podNames() {
		// Without the dot at its end, a name that has no record is also asked for outside.
		host := name + "." + set.ServiceName + "." + domain + "."
		peers = append(peers, name+"="+host+argument(r.container(), "listen"))
	}
	list := strings.Join(peers, ",")
	r.want(argument(r.container(), "peers") == list, "-peers must be "+list)
	r.want(set.ServiceName == r.peers.Name && r.peers.Spec.ClusterIP == core.ClusterIPNone,
		"serviceName must name the headless service")
	r.want(r.peers.Spec.PublishNotReadyAddresses, "pods need names before they are ready")
	r.want(!r.clients.Spec.PublishNotReadyAddresses, "clients must get ready pods only")
	r.want(set.PodManagementPolicy == apps.ParallelPodManagement, "pods must start together")
	apart := r.pod().Affinity.PodAntiAffinity.RequiredDuringSchedulingIgnoredDuringExecution[0]
	for _, selector := range []map[string]string{
		set.Selector.MatchLabels, r.peers.Spec.Selector, r.clients.Spec.Selector,
		r.budget.Spec.Selector.MatchLabels, r.network.Spec.PodSelector.MatchLabels,
		r.network.Spec.Ingress[0].From[0].PodSelector.MatchLabels, apart.LabelSelector.MatchLabels,
	} {
		r.want(maps.Equal(selector, set.Template.Labels), "each selector must match the pods")
	}
}

func (r *rules) ports() {
	c, open := r.container(), r.network.Spec.Ingress
	listen, http := argument(c, "listen"), argument(c, "http")
	r.want(r.port(r.peers.Spec.Ports[0].TargetPort) == listen, "peers must reach -listen")
	r.want(r.port(r.clients.Spec.Ports[0].TargetPort) == http, "clients must reach -http")
	r.want(r.port(*open[0].Ports[0].Port) == listen && r.port(*open[1].Ports[0].Port) == http,
		"the network policy must open both ports")
	for p, path := range map[*core.Probe]string{
		c.StartupProbe: "/livez", c.LivenessProbe: "/livez", c.ReadinessProbe: "/readyz",
	} {
		r.want(p.HTTPGet.Path == path && r.port(p.HTTPGet.Port) == http, "a probe must ask "+path)
	}
}

func (r *rules) secret() {
	r.want(slices.ContainsFunc(r.container().Env, func(e core.EnvVar) bool {
		return e.Name == "HESSONITE_SECRET" && e.ValueFrom != nil && e.ValueFrom.SecretKeyRef != nil &&
			e.ValueFrom.SecretKeyRef.Optional == nil
	}), "HESSONITE_SECRET must come from a Secret that is not optional")
}

func (r *rules) disruptions() {
	ready, preStop := r.container().ReadinessProbe, r.container().Lifecycle.PreStop.Sleep.Seconds
	r.want((ready.FailureThreshold-1)*ready.PeriodSeconds >= requestSeconds,
		"pods must stay in the service for as long as requests wait for a failover")
	r.want(*r.pod().TerminationGracePeriodSeconds > preStop+requestSeconds+handOverSeconds,
		"the grace period must outlast preStop, the requests and the hand-over")
	r.want(2*r.budget.Spec.MaxUnavailable.IntVal < *r.set.Spec.Replicas,
		"the budget must leave a majority")
	r.want(r.set.Spec.UpdateStrategy.Type == apps.OnDeleteStatefulSetStrategyType,
		"only update.sh may replace pods")
}

func (r *rules) resources() {
	c, job := r.container(), r.recover.Spec.Template.Spec
	heap, err := resource.ParseQuantity(strings.TrimSuffix(c.Env[0].Value, "B"))
	r.want(c.Env[0].Name == "GOMEMLIMIT" && err == nil &&
		heap.Value() <= c.Resources.Limits.Memory().Value()*3/4,
		"GOMEMLIMIT must leave a quarter of the limit free")
	mount := c.VolumeMounts[0]
	r.want(mount.Name == r.set.Spec.VolumeClaimTemplates[0].Name &&
		path.Dir(argument(c, "dir")) == mount.MountPath, "-dir must lie in the claimed volume")
	j := job.Containers[0]
	r.want(j.Image == c.Image && argument(j, "dir") == argument(c, "dir") &&
		reflect.DeepEqual(j.VolumeMounts[0], mount) &&
		reflect.DeepEqual(job.SecurityContext, r.pod().SecurityContext),
		"the job must have the image, the directory and the user of the pods")
}
