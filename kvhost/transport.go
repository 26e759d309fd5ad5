package kvhost

import (
	"errors"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/auth/secret"
	"github.com/hessonite/kv/transport"
)

// checkTransport checks that Options.Transport fits the other options.
func (c *settings) checkTransport() error {
	if c.Transport == nil {
		return nil
	}
	if c.Listen != "" || c.Secret != "" || c.TLSFiles != (transport.TLSFiles{}) {
		return invalid("Options.Listen, Options.Secret and Options.TLSFiles are for the host's " +
			"own TCP transport; leave them empty with Options.Transport")
	}
	if t, ok := c.Transport.(transport.Identified); ok && string(t.NodeID()) != c.ID {
		return invalid("Options.ID is %q, and Options.Transport answers as %q", c.ID, t.NodeID())
	}
	if t, ok := c.Transport.(transport.Clustered); ok && t.ClusterID() != c.Cluster {
		return invalid("Options.Cluster is %q, and Options.Transport belongs to %q",
			c.Cluster, t.ClusterID())
	}
	if addr := c.Transport.Addr(); c.Advertise != "" && addr != c.Advertise {
		return invalid("the other hosts dial this one at %q, and Options.Transport is at %q",
			c.Advertise, addr)
	}
	return nil
}

// ClusterName returns Options.Cluster, which is also the transport's ClusterID.
func (h administered) ClusterName() string { return h.cfg.Cluster }

// openTransport sets the host's transport, behind its fence.
func (h *Host) openTransport() error {
	former, moved, err := h.cfg.formerAddresses()
	if err != nil {
		return err
	}
	t, err := h.cfg.listen()
	if err != nil {
		return err
	}
	h.cfg.secretList = secret.Of(t)
	h.moved = moved
	if moved {
		h.cfg.Logger.Warn("Peers has the address of no earlier voter, so this host has moved with "+
			"its cluster, or is a copy; it does not dial the former addresses", "former", former)
	}
	h.fence, h.transport = newFence(t, &h.cfg, former)
	if !h.cfg.isWorker() {
		h.stopFence = h.fence.serve()
	}
	return nil
}

// listen returns Options.Transport, or else starts the host's own.
func (c *settings) listen() (transport.Transport, error) {
	if c.Transport != nil {
		return c.Transport, nil
	}
	if c.alone {
		return c.openLoneTransport()
	}
	if c.loneDir != "" {
		return transport.NewTCPClient(c.localOptions())
	}
	o := transport.TCPOptions{
		NodeID: cluster.NodeID(c.ID), ClusterID: c.Cluster, Advertise: c.Advertise,
		Secret: c.Secret, TLSFiles: c.TLSFiles, Logger: c.Logger,
	}
	c.Secret = "" // package fmt would print it with the host
	if err := o.Validate(); err != nil {
		return nil, invalid("%w", err)
	}
	t, err := c.startTCP(o)
	switch {
	case errors.Is(err, transport.ErrSecret), errors.Is(err, transport.ErrWrongPeer),
		errors.Is(err, transport.ErrWrongCluster):
		return nil, invalid("%w", err)
	case err != nil:
		return nil, err
	}
	// The voter checks the addresses too, but only after the directory may have changed.
	if err := c.checkPeerAddresses(t); err != nil {
		return nil, errors.Join(err, t.Close())
	}
	return t, nil
}

func (c *settings) startTCP(o transport.TCPOptions) (transport.Transport, error) {
	if c.isWorker() {
		return transport.NewTCPClient(o)
	}
	return transport.ListenTCP(c.Listen, o)
}

func (c *settings) checkPeerAddresses(t transport.Transport) error {
	checker, _ := t.(transport.AddrChecker)
	for _, p := range c.peers {
		if err := checker.CheckAddr(p.Addr); err != nil {
			return invalid("Options.Peers, the address of %q: %w", p.ID, err)
		}
	}
	return nil
}

// closeTransport ends the host's use of its transport, and closes that if it is the host's own.
func (h *Host) closeTransport() error {
	if h.stopReports != nil {
		h.stopReports()
	}
	if h.stopFence != nil {
		h.stopFence()
	}
	h.dropContacts(0)
	if !h.ownsTransport {
		return h.mux.Close()
	}
	return errors.Join(h.mux.Close(), h.transport.Close())
}
