//go:build heavy

package deployments

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/kvhost"
	"github.com/hessonite/kv/kvtable"
	"github.com/hessonite/kv/kvtest"
)

// service is one data host and some client hosts, in virtual time.
type service struct {
	*testing.T
	hosts *kvtest.Hosts
	next  []kv.Part // the parts of the next host that starts
}

// inService runs f in a service whose hosts have all started with the same parts.
func inService(t *testing.T, clients int, parts []kv.Part, f func(*service)) {
	kvtest.Bubble(t, func(t *testing.T) {
		s := &service{T: t, next: parts}
		s.hosts = kvtest.NewHosts(t, 1,
			kvtest.WithHostOptions(func(_ int, o *kvhost.Options) { o.Parts = s.next }))
		for range clients {
			s.hosts.AddWorker()
		}
		f(s)
	})
}

// begin restarts a host with some parts, and does not wait for them.
func (s *service) begin(host int, parts ...kv.Part) {
	s.next = parts
	s.hosts.Stop(host)
	s.hosts.Start(host)
}

// await returns the error of a host's start, and stops a host that was refused.
func (s *service) await(host int) error {
	ctx, cancel := context.WithTimeout(s.Context(), 20*time.Minute)
	defer cancel()
	err := s.hosts.Host(host).Ready(ctx)
	if err != nil {
		s.hosts.Stop(host)
	}
	return err
}

// try restarts a host with some parts, and returns the error of its start.
func (s *service) try(host int, parts ...kv.Part) error {
	s.begin(host, parts...)
	return s.await(host)
}

// deploy is try for a start that must pass.
func (s *service) deploy(host int, parts ...kv.Part) {
	s.Helper()
	must(s.T, s.try(host, parts...))
}

func (s *service) reader(host int) kv.Reader {
	return s.hosts.Node(host).Reader(s.Context(), kv.Linearizable())
}

// store puts some records through a host.
func store[T any](s *service, host int, into *kvtable.Table[T], records ...T) {
	s.Helper()
	_, err := into.Load(s.Context(), s.hosts.Node(host), func(yield func(T, error) bool) {
		for _, v := range records {
			if !yield(v, nil) {
				return
			}
		}
	}, kvtable.Replace())
	must(s.T, err)
}

// isRefused checks that an error is ErrSchema, and has some texts in this order.
func isRefused(t *testing.T, err error, says ...string) {
	t.Helper()
	if !errors.Is(err, kvtable.ErrSchema) {
		t.Fatalf("got %v, want ErrSchema", err)
	}
	rest := err.Error()
	for _, text := range says {
		var found bool
		_, rest, found = strings.Cut(rest, text)
		if !found {
			t.Fatalf("got %v, want %q in this order", err, says)
		}
	}
}
