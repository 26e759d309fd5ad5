package adminapi

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/admin"
	"github.com/hessonite/kv/kvhttp/internal/diagnose"
	"github.com/hessonite/kv/kvhttp/internal/words"
	"github.com/hessonite/kv/kvhttp/report"
)

const (
	orderCheckLimit = 20 * time.Second
	orderViewLimit  = 2 * time.Second // for a view that others have already
	orderLimit      = 2 * time.Minute
	orderCopyLimit  = 24 * time.Hour
)

// order is an operator's command, together with the state on which it is checked.
type order struct {
	admin.Order
	node   *kv.Node
	id     cluster.NodeID // of node
	host   admin.Host     // nil without package kvhost
	status kv.Status
	view   cluster.View
	found  report.ClusterReport

	// The check of the order's kind sets these.
	text      []string
	facts     []string // that must still hold when it runs
	dangerous bool
	copies    bool                                  // data, so it may take hours
	run       func(context.Context) (string, error) // nil: there is nothing to do
}

// orderKind is a row of the table of orders.
type orderKind struct {
	check func(*order, context.Context) error
	named bool // the order must name the node that acts
	hosts bool // it needs package kvhost
	reads bool // it changes nothing, so it needs no quorum
}

func orderKinds() map[string]orderKind {
	return map[string]orderKind{
		"join":          {check: (*order).join, named: true},
		"replicate":     {check: (*order).replicate, named: true},
		"detach":        {check: (*order).detach, named: true},
		"reset":         {check: (*order).reset, named: true},
		"forget":        {check: (*order).forget},
		"handover":      {check: (*order).handOver, named: true},
		"failover":      {check: (*order).failover, named: true},
		"assign":        {check: (*order).assign, named: true},
		"release":       {check: (*order).release, named: true},
		"split":         {check: (*order).split},
		"split cancel":  {check: (*order).cancelSplit},
		"voters":        {check: (*order).showVoters, reads: true},
		"voters add":    {check: (*order).addVoter},
		"voters remove": {check: (*order).removeVoter},
		"level":         {check: (*order).showLevel, reads: true},
		"level raise":   {check: (*order).raiseLevel},
		"plan":          {check: (*order).showPlan, hosts: true, reads: true},
		"drain":         {check: (*order).drain, hosts: true},
		"undrain":       {check: (*order).undrain, hosts: true},
		"pause":         {check: (*order).pause, hosts: true},
		"resume":        {check: (*order).resume, hosts: true},
		"copies":        {check: (*order).setCopies, hosts: true},
		"spread":        {check: (*order).setSpread, hosts: true},
	}
}

func (a *Handler) serveCheck(w http.ResponseWriter, r *http.Request) error {
	given, err := readOrder(w, r)
	if err != nil {
		return err
	}
	o, err := a.checkOrder(r, given)
	if err != nil {
		return err
	}
	check := admin.Check{Text: o.text, Dangerous: o.dangerous, Basis: o.basis(), Limit: o.limit()}
	if o.dangerous && o.found.Cluster != "" {
		check.Text = slices.Insert(o.text, 0, "In cluster "+words.PlainName(o.found.Cluster)+":")
	}
	respond(w, r, http.StatusOK, check)
	return nil
}

func (a *Handler) serveRun(w http.ResponseWriter, r *http.Request) error {
	given, err := readOrder(w, r)
	if err != nil {
		return err
	}
	log := a.logger(r).With("order", orderText(given))
	o, err := a.checkOrder(r, given)
	if err == nil && (o.run == nil || o.basis() != given.Basis) {
		err = admin.Errorf(admin.Changed, "the cluster has changed since the order was checked")
	}
	if err != nil {
		log.Info("an operator's order was refused", "error", err)
		return err
	}
	log.Info("an operator's order begins")
	result, err := o.carryOut(r.Context())
	if err != nil {
		log.Warn("an operator's order has failed", "outcome", admin.KindOf(err), "error", err)
		return err
	}
	log.Info("an operator's order is done", "result", result)
	respond(w, r, http.StatusOK, admin.Result{Text: result})
	return nil
}

func readOrder(w http.ResponseWriter, r *http.Request) (admin.Order, error) {
	control := http.NewResponseController(w)
	_ = control.SetReadDeadline(time.Now().Add(transferTimeout))
	o, err := admin.ReadOrder(r.Body)
	if err != nil {
		return o, fmt.Errorf("this release cannot read the order: %w", err)
	}
	_ = control.SetReadDeadline(time.Time{})
	return o, nil
}

func orderText(o admin.Order) string {
	o.Basis = ""
	b, _ := json.Marshal(o) // strings and flags cannot fail
	return string(b)
}

// checkOrder finds out what an order would do now. It changes nothing.
func (a *Handler) checkOrder(r *http.Request, given admin.Order) (_ *order, err error) {
	ctx, cancel := context.WithTimeout(r.Context(), orderCheckLimit)
	defer cancel()
	o := &order{Order: given, node: a.node, host: admin.HostOf(ctx)}
	kind, known := orderKinds()[o.Name]
	switch {
	case !known:
		err = admin.Errorf(admin.Elsewhere, "its release has no order %.50q", o.Name)
	case kind.hosts && o.host == nil:
		err = admin.Errorf(admin.Elsewhere, "%s needs a service that mounts kvhost's Admin", o.Name)
	case kind.named:
		o.node, err = a.nodeNamed(r, o.Node)
	}
	if err != nil {
		return nil, err
	}
	if o.found, err = diagnose.Survey(ctx, o.node); err != nil {
		return nil, admin.Errorf(admin.Elsewhere, "%v", err)
	}
	if !kind.reads {
		if err := o.catchUp(ctx); err != nil {
			return nil, err
		}
	}
	o.status, o.view = o.node.Status(), o.node.Coordinator().View()
	o.id = cluster.NodeID(o.status.ID)
	if err := o.checkPlacement(); kind.hosts && err != nil {
		return nil, err
	}
	return o, kind.check(o, ctx)
}

// catchUp waits until this process knows what the others know, such as the outcome of the
// operator's last order. It refuses without a quorum: a proposal would be left open then.
func (o *order) catchUp(ctx context.Context) error {
	if q := o.found.Quorum; q != nil && q.Leader == "" {
		return admin.Errorf(admin.Passing, "there is no quorum, so no change can be committed: "+
			"%d of %d voters vote, and none leads; see `kvctl status`", q.Voting, len(q.Voters))
	}
	if o.node.Coordinator().View().Version >= o.found.View {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, orderViewLimit)
	defer cancel()
	for v := range o.node.Coordinator().Watch(ctx) {
		if v.Version >= o.found.View {
			return nil
		}
	}
	return admin.Errorf(admin.Passing, "this process has not heard of the latest decisions")
}

func (o *order) carryOut(ctx context.Context) (string, error) {
	if !o.copies { // a broken connection must not leave half a failover
		ctx = context.WithoutCancel(ctx)
	}
	ctx, cancel := context.WithTimeout(ctx, o.limit())
	defer cancel()
	result, err := o.run(ctx)
	if err == nil {
		return result, nil
	}
	e := classify(err)
	// These may end a call after its proposal has left.
	for _, open := range []error{context.Canceled, context.DeadlineExceeded,
		cluster.ErrUnavailable, cluster.ErrClosed, kv.ErrClosed} {
		if errors.Is(err, open) {
			e.Kind = admin.Unknown
		}
	}
	return "", e
}

func (o *order) limit() time.Duration {
	if o.copies {
		return orderCopyLimit
	}
	return orderLimit
}

// basis is a digest of the order, and of all that the operator's consent rests on.
func (o *order) basis() string {
	if o.run == nil {
		return ""
	}
	all := fmt.Appendf(nil, "%s %q %t %q",
		orderText(o.Order), o.found.Cluster, o.dangerous, o.facts)
	return fmt.Sprintf("%x", sha256.Sum256(all))
}

// say tells the operator something that must still be true when the order runs.
func (o *order) say(format string, args ...any) {
	o.note(format, args...)
	o.rely(o.text[len(o.text)-1])
}

// warn is say, and makes kvctl ask.
func (o *order) warn(format string, args ...any) {
	o.dangerous = true
	o.say(format, args...)
}

// note tells the operator something that may change without harm, such as a number of keys.
func (o *order) note(format string, args ...any) {
	o.text = append(o.text, fmt.Sprintf(format, args...))
}

// rely names facts that must still hold when the order runs, and that the text does not show.
func (o *order) rely(facts ...any) { o.facts = append(o.facts, fmt.Sprintln(facts...)) }

// does sets the action of an order whose result is known beforehand.
func (o *order) does(f func(context.Context) error, format string, args ...any) {
	o.run = func(ctx context.Context) (string, error) {
		return fmt.Sprintf(format, args...), f(ctx)
	}
}

// proposes returns the action that has a command decided.
func (o *order) proposes(c cluster.Command) func(context.Context) error {
	return func(ctx context.Context) error {
		_, err := o.node.Coordinator().Propose(ctx, c)
		return err
	}
}
