package check

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	apps "k8s.io/api/apps/v1"
	batch "k8s.io/api/batch/v1"
	core "k8s.io/api/core/v1"
	networking "k8s.io/api/networking/v1"
	policy "k8s.io/api/policy/v1"
	meta "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/intstr"
	"sigs.k8s.io/json"
	"sigs.k8s.io/yaml"
)

const (
	separator = "\n---\n"
	domain    = namespace + ".svc.cluster.local"
)

type manifests struct {
	set            apps.StatefulSet
	peers, clients core.Service
	budget         policy.PodDisruptionBudget
	network        networking.NetworkPolicy
	recover        batch.Job
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func readFile(t *testing.T, name string) string {
	t.Helper()
	b, err := os.ReadFile(name)
	must(t, err)
	return string(b)
}

// readAll returns all manifests as one text.
func readAll(t *testing.T) string {
	names, err := filepath.Glob("../manifests/*")
	must(t, err)
	text := readFile(t, "../recover.yaml")
	for _, name := range names {
		text += separator + readFile(t, name)
	}
	return text
}

// parse decodes as the API server does: unknown fields, repeated ones and wrong types are errors.
func parse(text string) (*manifests, error) {
	m := &manifests{}
	missing := map[string]any{
		"apps/v1 StatefulSet store":                &m.set,
		"v1 Service store":                         &m.peers,
		"v1 Service store-client":                  &m.clients,
		"policy/v1 PodDisruptionBudget store":      &m.budget,
		"networking.k8s.io/v1 NetworkPolicy store": &m.network,
		"batch/v1 Job store-recover":               &m.recover,
	}
	for document := range strings.SplitSeq(text, separator) {
		b, err := yaml.YAMLToJSONStrict([]byte(document))
		if err != nil {
			return nil, err
		}
		var head meta.PartialObjectMetadata
		if err := json.UnmarshalCaseSensitivePreserveInts(b, &head); err != nil {
			return nil, err
		}
		name := head.APIVersion + " " + head.Kind + " " + head.Name
		if missing[name] == nil {
			return nil, fmt.Errorf("%s is not expected", name)
		}
		strict, err := json.UnmarshalStrict(b, missing[name])
		if err := errors.Join(append(strict, err)...); err != nil {
			return nil, fmt.Errorf("%s: %w", name, err)
		}
		delete(missing, name)
	}
	for name := range missing {
		return nil, fmt.Errorf("%s is missing", name)
	}
	return m, nil
}

func (m *manifests) pod() core.PodSpec         { return m.set.Spec.Template.Spec }
func (m *manifests) container() core.Container { return m.pod().Containers[0] }

func (m *manifests) podNames() (names []string) {
	for i := range *m.set.Spec.Replicas {
		names = append(names, fmt.Sprintf("%s-%d", m.set.Name, i))
	}
	return names
}

// port returns a named port of the container as ":8080".
func (m *manifests) port(name intstr.IntOrString) string {
	for _, p := range m.container().Ports {
		if p.Name == name.StrVal {
			return fmt.Sprintf(":%d", p.ContainerPort)
		}
	}
	return "no such port"
}

// namespace is where the tests place the pods. The manifests must not depend on it.
const namespace = "shop"

// expand returns a container's arguments and environment, with $(NAME) replaced as in a pod.
func expand(c core.Container) (args, env []string) {
	var known []string
	for _, e := range c.Env {
		value := strings.NewReplacer(known...).Replace(e.Value)
		if from := e.ValueFrom; from != nil && from.FieldRef != nil {
			value = map[string]string{"metadata.namespace": namespace}[from.FieldRef.FieldPath]
		}
		if from := e.ValueFrom; from != nil && from.SecretKeyRef != nil {
			value = "5f0c9a17e2b84d635f0c9a17e2b84d63\n" // with its line end, as the README makes it
		}
		known, env = append(known, "$("+e.Name+")", value), append(env, e.Name+"="+value)
	}
	for _, arg := range c.Args {
		args = append(args, strings.NewReplacer(known...).Replace(arg))
	}
	return args, env
}

// argument returns the value of a flag.
func argument(c core.Container, name string) string {
	args, _ := expand(c)
	for _, arg := range args {
		if value, ok := strings.CutPrefix(arg, "-"+name+"="); ok {
			return value
		}
	}
	return ""
}
