package adminapi

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strconv"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/admin"
	"github.com/hessonite/kv/internal/hook"
	"github.com/hessonite/kv/kvhttp/internal/diagnose"
	"github.com/hessonite/kv/replica"
)

const (
	// backupStall is how long an operator's end of a transfer may stand still.
	backupStall = 2 * time.Minute
	// backupProbe outlasts a failover.
	backupProbe = 10 * time.Second
)

func (a *Handler) serveGroups(w http.ResponseWriter, r *http.Request) error {
	var groups []admin.Group
	v := a.node.View()
	if !v.Unowned().IsEmpty() { // a node that is cut off from the voters may miss their new owner
		found, err := hook.NodeOf(a.node).Survey(r.Context())
		if err != nil {
			return err
		}
		v = found.View
	}
	for _, id := range v.GroupIDs() {
		if g := v.Groups[id]; !g.Slots.IsEmpty() {
			if err := awaitPrimary(r, a.node, g); err != nil {
				return err
			}
			groups = append(groups, admin.Group{ID: id, Name: g.Name, Slots: g.Slots})
		}
	}
	if len(groups) == 0 {
		return errors.New("this node knows no group with slots")
	}
	respond(w, r, http.StatusOK, groups)
	return nil
}

// awaitPrimary waits until a node is in touch with the primary of a group. So a backup outlasts a
// failover, and kvctl does not get its list of groups from a node that is cut off.
func awaitPrimary(r *http.Request, n *kv.Node, g cluster.Group) error {
	if r.URL.Query().Has("stale") {
		return nil
	}
	key := []byte("kvctl")
	for i := 0; !g.Slots.Has(cluster.KeySlot(key)); i++ {
		key = fmt.Append(key[:0], "kvctl", i)
	}
	ctx, cancel := diagnose.WithTimeout(r.Context(), n, backupProbe)
	defer cancel()
	if _, err := n.Get(ctx, key); err != nil && !errors.Is(err, kv.ErrNotFound) {
		return admin.Errorf(admin.Failed, "the primary of slots %s does not answer here (%v); "+
			"-stale accepts a replica's copy, which may be old", g.Slots, err)
	}
	return nil
}

func (a *Handler) serveBackup(w http.ResponseWriter, r *http.Request) error {
	id, badID := cluster.ParseID(r.URL.Query().Get("group"))
	since, err := cluster.ParseVersion(r.URL.Query().Get("since"))
	if err = errors.Join(badID, err); err != nil {
		return err
	}
	n, g := a.node, a.node.View().Groups[cluster.GroupID(id)]
	if g.Slots.IsEmpty() {
		return fmt.Errorf("this node knows no slots of group %s", id)
	}
	for _, local := range a.nodes(r) {
		if m, _ := g.Member(cluster.NodeID(local.Status().ID)); m.InSync {
			n = local
		}
	}
	if err := awaitPrimary(r, n, g); err != nil {
		return err
	}
	out := &backupStream{w: w, contentType: "application/octet-stream"}
	backUp := func(since kv.Version) (kv.Version, error) {
		if r.URL.Query().Has("stale") {
			return kv.BackupStale(r.Context(), n, out, g.ID, since)
		}
		return n.BackupGroup(r.Context(), out, g.ID, since)
	}
	_, err = backUp(since)
	if errors.Is(err, kv.ErrVersionGone) && !out.begun {
		_, err = backUp(kv.Version{})
	}
	a.logger(r).Info("an operator has asked for a backup", "group", g.ID.String(), "error", err)
	return out.end(err)
}

// backupStream gives each step of a transfer a deadline, because the whole may take hours.
type backupStream struct {
	w           http.ResponseWriter
	body        io.Reader
	contentType string
	begun       bool
}

// end returns the error of a backup, unless it is too late for a status code.
func (s *backupStream) end(err error) error {
	if err != nil && s.begun {
		s.w.Header().Set(admin.ErrorTrailer, url.QueryEscape(fmt.Sprintf("%.500s", err)))
		return nil
	}
	return err
}

func (s *backupStream) Write(b []byte) (int, error) {
	if !s.begun {
		s.begun = true
		s.w.Header().Set("Content-Type", s.contentType)
		s.w.Header().Set("Trailer", admin.ErrorTrailer)
	}
	_ = http.NewResponseController(s.w).SetWriteDeadline(time.Now().Add(backupStall))
	return s.w.Write(b)
}

func (s *backupStream) Read(b []byte) (int, error) {
	control := http.NewResponseController(s.w)
	_ = control.SetReadDeadline(time.Now().Add(backupStall))
	n, err := s.body.Read(b)
	_ = control.SetReadDeadline(time.Time{}) // it would end the request during the install
	return n, err
}

// restoreTarget returns the node that a request may restore into.
func (a *Handler) restoreTarget(r *http.Request) (*kv.Node, error) {
	if admin.HostOf(r.Context()) != nil {
		return nil, errors.New("this host places its copies by itself; stop the hosts, " +
			"and restore with -id, -peers and -dir")
	}
	q := r.URL.Query()
	slots, badSlots := cluster.ParseSlotSet(q.Get("slots"))
	n, err := a.nodeNamed(r, q.Get("node"))
	if err = errors.Join(err, badSlots); err != nil {
		return nil, err
	}
	// Of the nodes in a group, MayRestore admits only a standalone one.
	if err := hook.NodeOf(n).Operator.MayRestore(r.Context()); err != nil ||
		n.Status().State != replica.Unassigned {
		return n, err
	}
	// The operator may just have ended the group at another node, whose view is ahead.
	ctx, cancel := context.WithTimeout(r.Context(), viewLag)
	defer cancel()
	_ = n.Wait(ctx, func(kv.Status) bool { // it looks once at least, and err has the outcome
		err = groupInTheWay(n.View(), slots, q.Get("name"))
		return err == nil
	})
	return n, err
}

// viewLag is how long a restore waits for the news that a group has ended.
const viewLag = time.Second

// groupInTheWay returns an error if a group has the name or some of the slots.
func groupInTheWay(v cluster.View, slots cluster.SlotSet, name string) error {
	const remedy = "to end that group, `kvctl detach` its replicas and `kvctl reset` its primary"
	if owned := slots.Minus(v.Unowned()); !owned.IsEmpty() {
		return fmt.Errorf("a group still holds slots %s; %s", owned, remedy)
	}
	if _, taken := v.GroupNamed(name); taken && name != "" {
		return fmt.Errorf("a group still has the name %q; %s", name, remedy)
	}
	return nil
}

func (a *Handler) serveRestoreCheck(w http.ResponseWriter, r *http.Request) error {
	n, err := a.restoreTarget(r)
	if err == nil {
		s := n.Status()
		respond(w, r, http.StatusOK, admin.Result{
			Text: fmt.Sprintf("Node %q drops all that it holds (keys: %d).", s.ID, s.Keys),
		})
	}
	return err
}

func (a *Handler) serveRestore(w http.ResponseWriter, r *http.Request) error {
	n, err := a.restoreTarget(r)
	if err != nil {
		return err
	}
	result, err := restoreFrom(r, n, &backupStream{w: w, body: r.Body})
	a.logger(r).Warn("an operator has ordered a restore", "entries", result.Entries, "error", err)
	if err != nil {
		return err
	}
	if s := n.Status(); s.State == replica.Unassigned {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(r.Context()), backupStall)
		defer cancel()
		name := r.URL.Query().Get("name")
		if _, err := n.AssignSlots(ctx, result.Slots, kv.Adopt(), kv.GroupName(name)); err != nil {
			return fmt.Errorf("the data is restored, but not served: %w; "+
				"finish with `kvctl assign "+
				"%s %s -adopt -name %s`", err, admin.Quote(s.ID), result.Slots, admin.Quote(name))
		}
	}
	respond(w, r, http.StatusOK, admin.Result{Text: fmt.Sprintf(
		"Node %q serves slots %s from the backup.", n.Status().ID, result.Slots)})
	return nil
}

func restoreFrom(r *http.Request, n *kv.Node, body io.Reader) (kv.RestoreResult, error) {
	full := body
	var later []kv.RestoreOption
	for i, text := range r.URL.Query()["size"] {
		switch size, err := strconv.ParseInt(text, 10, 64); {
		case err != nil:
			return kv.RestoreResult{}, err
		case i == 0:
			full = io.LimitReader(body, size)
		default:
			later = append(later, kv.Incremental(io.LimitReader(body, size)))
		}
	}
	return kv.Restore(r.Context(), n, full, later...)
}
