package client

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hessonite/kv/internal/admin"
	"github.com/hessonite/kv/kvhttp"
	"github.com/hessonite/kv/kvhttp/report"
)

// addrGroup is the addresses that belong to one cluster.
type addrGroup struct {
	admin.Identity
	addrs []string
}

type addrGroups []addrGroup

// CheckOneCluster returns an error if the addresses belong to different clusters. Otherwise chance
// would decide which of them gets an order, or is saved.
func (cl *Client) CheckOneCluster(ctx context.Context) error {
	if found := cl.clusters(ctx); len(found) > 1 {
		return found.refusal()
	}
	return nil
}

// clusters sorts the addresses that answer by their cluster.
func (cl *Client) clusters(ctx context.Context) (found addrGroups) {
	if len(cl.addrs) < 2 {
		return nil
	}
	ids := cl.identities(ctx)
	// The command begins at an address that was compared, so a hung one is waited for only once.
	answered := slices.IndexFunc(ids, func(id *admin.Identity) bool { return id != nil })
	if answered >= 0 && ids[cl.lastGood.Load()] == nil {
		cl.lastGood.Store(int64(answered))
	}
	for i, id := range ids {
		if id == nil {
			continue
		}
		// Without a generation, it may be of any cluster that has its name.
		hasNameAndGeneration := func(other *admin.Identity) bool {
			return other != nil && other.Cluster == id.Cluster && !other.Generation.IsZero()
		}
		if id.Generation.IsZero() && slices.ContainsFunc(ids, hasNameAndGeneration) {
			continue
		}
		at := slices.IndexFunc(found, func(g addrGroup) bool { return g.Identity == *id })
		if at < 0 {
			at = len(found)
			found = append(found, addrGroup{Identity: *id})
		}
		found[at].addrs = append(found[at].addrs, cl.addrs[i])
	}
	return found
}

// identities asks all addresses at once. An address that does not tell has nil. The wait for the
// others counts from the first answer, because over a long distance all of them are slow.
func (cl *Client) identities(ctx context.Context) []*admin.Identity {
	ctx, cancel := context.WithTimeout(ctx, statusTimeout)
	defer cancel()
	ids := make([]*admin.Identity, len(cl.addrs))
	var asking sync.WaitGroup
	var first sync.Once
	var late *time.Timer
	for i, addr := range cl.addrs {
		asking.Go(func() {
			var id admin.Identity
			if cl.Get(ctx, addr, "identity", &id) == nil {
				first.Do(func() { late = time.AfterFunc(headStart, cancel) })
				ids[i] = &id
			}
		})
	}
	asking.Wait()
	if late != nil {
		late.Stop()
	}
	return ids
}

// list has a sentence for each cluster.
func (found addrGroups) list() (lines []string) {
	for _, g := range found {
		name := fmt.Sprintf("Cluster %.255q", g.Cluster)
		if !g.Generation.IsZero() {
			name += fmt.Sprintf(" of generation %.8s", g.Generation)
		}
		lines = append(lines, fmt.Sprintf("%s is at %s.", name, strings.Join(g.addrs, ", ")))
	}
	return lines
}

func (found addrGroups) refusal() error {
	return errors.New("the addresses belong to different clusters; give -addr with only those " +
		"of the cluster that you mean\n" + strings.Join(found.list(), "\n"))
}

func (found addrGroups) problem() report.Problem {
	return report.Problem{
		Kind: "two_clusters", Verdict: kvhttp.VerdictAct, Nodes: []string{},
		Text: "The addresses belong to different clusters. " + strings.Join(found.list(), " "),
		Remedy: "If an address is wrong, correct -addr or KVCTL_ADDR. If these hosts should be " +
			"one cluster, keep the one that has the data. Ask each cluster by itself, such as:",
		Command: "kvctl status -addr " + admin.Quote(strings.Join(found[0].addrs, ",")),
	}
}
