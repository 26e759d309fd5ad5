package consensus

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/cluster/consensus/internal/membership"
	"github.com/hessonite/kv/cluster/consensus/internal/wire"
	"github.com/hessonite/kv/transport"
)

// missing records why voters cannot be reached, according to the last dials. A voter that answers
// at any of its addresses is not missing.
type missing struct {
	mu     sync.Mutex // never held across a wait or while something is logged
	why    map[transport.Peer]error
	failed map[transport.Peer]time.Time // when each dial in why has ended
	since  map[cluster.NodeID]time.Time // when the voter was first missed
	told   map[cluster.NodeID]string    // the cause that was last logged
	anyone bool                         // a voter of this cluster has answered
}

// absence describes a voter that is missing.
type absence struct {
	id   cluster.NodeID
	addr string
	err  error
}

func (a absence) Unwrap() error { return a.err }

func (a absence) Error() string {
	text := a.err.Error()
	if !strings.Contains(text, a.addr) {
		text = fmt.Sprintf("voter %q at %s: %s", a.id, a.addr, text)
	}
	return text + " (" + remedy(a.err) + ")"
}

// dial opens a stream for requests. If it fails, it records why.
func (c *Coordinator) dial(ctx context.Context, to transport.Peer) (transport.Stream, error) {
	s, err := c.opts.Transport.Dial(ctx, to, wire.Protocol)
	if to.ID != "" && !errors.Is(err, context.Canceled) && !errors.Is(err, transport.ErrClosed) {
		c.noteDial(to, err)
		if wrong(err) || c.life().Standing == membership.Misdirected {
			c.review()
		}
	}
	return s, err
}

// missingLogDelay is how long a voter may be missing before that is logged, because hosts are
// started and restarted one after the other. A mistake in the options is logged at once.
const missingLogDelay = 30 * time.Second

func (c *Coordinator) noteDial(to transport.Peer, err error) {
	addrs := c.addresses(to)
	m := &c.missing
	m.mu.Lock()
	if m.why == nil {
		m.why = map[transport.Peer]error{}
		m.since = map[cluster.NodeID]time.Time{}
		m.told = map[cluster.NodeID]string{}
		m.failed = map[transport.Peer]time.Time{}
	}
	if err == nil {
		told := m.told[to.ID]
		m.anyone = true
		for _, p := range addrs {
			delete(m.why, p)
		}
		delete(m.why, to)
		delete(m.since, to.ID)
		delete(m.told, to.ID)
		m.mu.Unlock()
		if told != "" {
			c.log.Info("a voter answers again", "voter", to.ID, "addr", to.Addr)
		}
		return
	}
	// A dial that ran out of time learned nothing new.
	if m.why[to] == nil || !errors.Is(err, context.DeadlineExceeded) {
		m.why[to] = err
	}
	m.failed[to] = time.Now()
	if m.since[to.ID].IsZero() {
		m.since[to.ID] = time.Now()
	}
	a, all := m.absent(addrs)
	cause := remedy(a.err)
	// A host listens before it opens its coordinator. That step of its return is no news.
	returns := m.told[to.ID] != "" && errors.Is(a.err, transport.ErrNoHandler)
	tell := all && m.told[to.ID] != cause && !returns &&
		(wrong(a.err) || time.Since(m.since[to.ID]) >= missingLogDelay)
	if tell {
		m.told[to.ID] = cause
	}
	m.mu.Unlock()
	if tell {
		c.log.Warn("a voter is missing", "voter", a.id, "addr", a.addr, "error", a.err,
			"remedy", cause)
	}
}

// justFailed reports whether the last dial to an address has failed, within the last second.
func (m *missing) justFailed(to transport.Peer) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.why[to] != nil && time.Since(m.failed[to]) < time.Second
}

// checkPeerAddresses dials each entry of Options.Peers until a voter has answered there, or the log
// says why none does. Without it, a mistake in an entry would go unnoticed once the voter is found
// at another address, or once the others are a majority.
func (c *Coordinator) checkPeerAddresses() {
	left := slices.DeleteFunc(slices.Clone(c.opts.Peers),
		func(p Peer) bool { return p.ID == c.opts.ID })
	for ; len(left) > 0 && c.ctx.Err() == nil; c.sleep(time.Second) {
		left = slices.DeleteFunc(left, func(p Peer) bool {
			ctx, cancel := context.WithTimeout(c.ctx, c.stepTimeout())
			defer cancel()
			s, err := c.dial(ctx, transport.Peer{ID: cluster.NodeID(p.ID), Addr: p.Addr})
			if err == nil {
				_ = s.Close()
				return true
			}
			c.missing.mu.Lock()
			defer c.missing.mu.Unlock()
			return c.missing.told[cluster.NodeID(p.ID)] != ""
		})
	}
}

// absent returns why a voter is missing. It returns false if the voter was not tried at each
// address, or answers at one of them. The caller holds mu.
func (m *missing) absent(addrs []transport.Peer) (a absence, all bool) {
	for _, p := range addrs {
		err := m.why[p]
		if err == nil {
			return absence{}, false
		}
		if a.err == nil || !wrong(a.err) {
			a = absence{p.ID, p.Addr, err}
		}
	}
	return a, len(addrs) > 0
}

// wrong reports whether an error means that one of the two ends is configured wrongly.
func wrong(err error) bool {
	return errors.Is(err, transport.ErrWrongCluster) || errors.Is(err, transport.ErrWrongPeer) ||
		errors.Is(err, transport.ErrSecret) || errors.Is(err, transport.ErrVersion) ||
		badCertificate(err)
}

func badCertificate(err error) bool {
	var verification *tls.CertificateVerificationError
	var authority x509.UnknownAuthorityError
	var alert tls.AlertError
	return errors.As(err, &verification) || errors.As(err, &authority) || errors.As(err, &alert) ||
		err != nil && strings.Contains(err.Error(), "remote error: tls") // its type is not exported
}

// remedy returns what the operator can do about a voter that cannot be reached.
func remedy(err error) string {
	switch {
	case err == nil:
		return ""
	case errors.Is(err, transport.ErrWrongCluster):
		return "give both hosts the same ClusterID, and certificates for it"
	case errors.Is(err, transport.ErrSecret):
		return "correct the secret of one of the two"
	case errors.Is(err, transport.ErrVersion):
		return "upgrade the older of the two, as docs/tasks/operate.md says"
	case badCertificate(err):
		return "give both hosts certificates of authorities that the other one trusts: " +
			"CertFile and CAFile; and check both hosts' clocks"
	case errors.Is(err, transport.ErrWrongPeer):
		return "correct its ID or address in Peers, or the NodeID there"
	case errors.Is(err, ErrOtherCluster):
		return "keep one of the two clusters, and empty the directories of the other one's hosts"
	case errors.As(err, new(*net.DNSError)):
		return "its name does not resolve: start it, or correct its address in Peers"
	case errors.Is(err, transport.ErrNoHandler):
		return "its process runs; wait until it has opened its coordinator"
	}
	return "start it, or correct its address in Peers"
}

// Explain implements cluster.Explainer. On a voter, the error matches ErrMajorityLost if too many
// voters have lost their disks, and ErrOtherCluster if they belong to another cluster now.
func (c *Coordinator) Explain() error {
	l := c.review()
	if err := cmp.Or(c.halted(), c.onlyVoterLost(), c.belowFloor()); err != nil {
		return err
	}
	switch {
	case l.Seat == membership.BadlyNamed && !c.inTouch():
		return l.SeatErr
	case l.StandingErr != nil && l.Standing != membership.LeftBehind: // its voters may yet start
		return l.StandingErr
	case c.inTouch():
		return nil
	}
	gone, _ := c.absences()
	switch doubt := cmp.Or(c.bootstrapDoubt(), c.unlistedVoters()); {
	case len(gone) == 0:
		return doubt
	case doubt != nil:
		return fmt.Errorf("%w; %s", doubt, strings.Join(gone, "; "))
	}
	return errors.New(strings.Join(gone, "; "))
}

// misdirection returns an error if no voter has ever answered, and too many never will.
func (c *Coordinator) misdirection() error {
	c.missing.mu.Lock()
	anyone := c.missing.anyone || len(c.missing.why) == 0
	c.missing.mu.Unlock()
	if anyone {
		return nil
	}
	if gone, hopeless := c.absences(); hopeless {
		return fmt.Errorf("%w: no majority of the voters can be reached: %s", cluster.ErrInvalid,
			strings.Join(gone, "; "))
	}
	return nil
}

// absences describes the voters that are missing. hopeless means that mistakes in the options leave
// no majority.
func (c *Coordinator) absences() (gone []string, hopeless bool) {
	all := c.known()
	var ids []cluster.NodeID
	for _, p := range all {
		if id := cluster.NodeID(p.ID); !slices.Contains(ids, id) {
			ids = append(ids, id)
		}
	}
	mistakes := 0
	c.missing.mu.Lock()
	defer c.missing.mu.Unlock()
	for _, id := range ids {
		var addrs []transport.Peer
		for _, p := range all {
			if p.ID == string(id) {
				addrs = append(addrs, transport.Peer{ID: id, Addr: p.Addr})
			}
		}
		if a, missing := c.missing.absent(addrs); missing && string(id) != c.opts.ID {
			gone = append(gone, a.Error())
			if c.misconfigured(a.err) {
				mistakes++
			}
		}
	}
	return gone, len(ids)-mistakes <= len(ids)/2
}

// misconfigured reports whether a failed dial shows a mistake in the options.
func (c *Coordinator) misconfigured(err error) bool {
	if c.opts.Readmit { // hosts come and go, and for a while a name may lead to any other host
		return errors.Is(err, transport.ErrWrongCluster) && !c.hasState()
	}
	// A voter of this cluster may still be found by others, whatever its own list says.
	return errors.Is(err, transport.ErrWrongCluster) || c.raft() == nil &&
		errors.Is(err, transport.ErrWrongPeer)
}

// unanswered returns the error for a request for which no leader was found in time.
func (c *Coordinator) unanswered(why, last error) error {
	if err := c.Explain(); err != nil {
		last = err
	}
	if last == nil {
		return unavailable(why)
	}
	return unavailable(fmt.Errorf("%w: %w", why, last))
}
