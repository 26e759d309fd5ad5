package kvhost

import (
	"errors"
	"fmt"
	"net"
	"path/filepath"
	"slices"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/cluster/consensus"
	"github.com/hessonite/kv/internal/auth/secret"
	"github.com/hessonite/kv/internal/private"
	"github.com/hessonite/kv/internal/survey"
	"github.com/hessonite/kv/transport"
)

// A host that has only a Dir runs alone. It is the one peer of a cluster, at an address that no
// other host can have or dial. That address also marks its directory. Only processes on the same
// machine reach it, through its sockets: see attach.go.

const (
	loneCluster = "local"
	loneID      = "n1"
)

// runsAlone reports whether the options name a directory, and nothing of a cluster.
func (o *Options) runsAlone() bool {
	return o.Dir != "" && o.Cluster+o.ID+o.Listen+o.Advertise == "" && len(o.Peers) == 0 &&
		o.Transport == nil
}

// nameLoneHost gives a host that runs alone its names.
func (c *settings) nameLoneHost() error {
	if c.alone = c.runsAlone(); !c.alone {
		return nil
	}
	c.Cluster, c.ID, c.Peers = loneCluster, loneID, []string{loneID + "=" + survey.LoneAddr}
	if c.Copies > 1 {
		return invalid("Options.Copies is %d, and Options.Peers is empty", c.Copies)
	}
	var err error
	c.loneDir, err = filepath.Abs(c.Dir)
	return diskError(err)
}

// checkRanAlone refuses to run alone on a directory that has run with Peers. The program has then
// probably lost its settings, and the other hosts may have later data.
func (c *settings) checkRanAlone() error {
	if !c.alone {
		return nil
	}
	const advice = "give Options.Cluster, Options.ID and Options.Peers; to run alone again, " +
		"shrink the cluster to this peer; the command is then `kvctl standalone -dir DIR`"
	if o, _ := readOwner(c.Dir); o.Addr == survey.LoneAddr { // checkDir reports its faults
		return nil
	} else if o != (owner{}) {
		return invalid("%s has run with Peers, as host %q of cluster %q; %s",
			c.Dir, o.ID, o.Cluster, advice)
	}
	s, _ := consensus.Inspect(filepath.Join(c.Dir, voterDir)) // the voter reports its faults
	if len(s.Voters) > 0 && !slices.Equal(s.Voters, c.peers) {
		return invalid("%s has run with Peers; %s", c.Dir, advice)
	}
	return nil
}

// loneDoubt returns an error if a host that runs alone may lack writes. No other copy will come.
func (h *Host) loneDoubt(v cluster.View) error {
	if !h.cfg.alone || !announced(v, h.node.Status()) {
		return nil
	}
	for _, g := range v.Groups {
		if len(g.InSync()) == 0 {
			return fmt.Errorf("%w: %s may lack acknowledged writes, as after damage, or if it "+
				"is a copy that cannot be proved whole; restore a backup; to go on with what it "+
				"has, the command is `kvctl failover -force %s`, or while the host is stopped, "+
				"`kvctl standalone -dir DIR`", kv.ErrNoOwner, h.cfg.Dir, loneID)
		}
	}
	return nil
}

// loneTransport dials only its own host, and also accepts the streams of attached processes. As TCP
// does, it knows the secret, for Host.Admin, and measures whether the process is starved, so that
// leases stretch.
type loneTransport struct {
	transport.Transport
	local   localTransport
	secrets secret.List
}

// localTransport is the transport over the host's socket.
type localTransport interface {
	transport.Transport
	cluster.DelayReporter
	AcceptFrom(net.Listener)
}

func (c *settings) openLoneTransport() (_ transport.Transport, err error) {
	t := &loneTransport{}
	if c.TLSFiles == (transport.TLSFiles{}) {
		t.secrets, err = secret.Load(string(c.Secret))
	}
	c.Secret = "" // package fmt would print it with the host
	if err != nil {
		return nil, alias{invalid("%w", err), transport.ErrSecret}
	}
	if t.Transport, err = c.owner().unreachable(); err != nil {
		return nil, err
	}
	local, err := transport.ListenTCP(survey.LoneAddr, c.localOptions())
	if err != nil {
		return nil, errors.Join(err, t.Transport.Close())
	}
	t.local = local.(localTransport)
	return t, nil
}

// localOptions returns the options of a transport over the socket of the lone host.
func (c *settings) localOptions() transport.TCPOptions {
	o := transport.TCPOptions{NodeID: cluster.NodeID(c.ID), ClusterID: c.Cluster, Logger: c.Logger}
	private.Of(&o).Dir = c.loneDir
	return o
}

// Handle implements transport.Transport.
func (t *loneTransport) Handle(p transport.Protocol, h func(transport.Stream)) (remove func()) {
	removeOwn := t.Transport.Handle(p, h)
	removeLocal := t.local.Handle(p, h)
	return func() {
		removeLocal()
		removeOwn()
	}
}

// Secrets serves secret.Of.
func (t *loneTransport) Secrets() secret.List { return t.secrets }

// Delays implements cluster.DelayReporter.
func (t *loneTransport) Delays() cluster.Delays { return t.local.Delays() }

// Close implements transport.Transport.
func (t *loneTransport) Close() error {
	return errors.Join(t.local.Close(), t.Transport.Close())
}
