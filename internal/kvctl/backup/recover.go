package backup

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"slices"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/cluster/consensus"
	"github.com/hessonite/kv/internal/kvctl/console"
	"github.com/hessonite/kv/kvhost"
	"github.com/hessonite/kv/transport"
)

func RecoverCommand() console.Command {
	return console.Command{
		Name: "recover", Max: -1, Asks: true,
		Summary: "recover a quorum after most disks are lost",
		About: `Makes one stopped voter the only one. Run it for one survivor only, as the user
of the service. Of several, take the one whose log ends in the highest term, and
then at the highest entry: kvctl verify DIR shows both. If any directory was
replaced with an earlier copy, compare the logs of all hosts.

DIR is the directory of a kvhost host, of a redisserver, or of a voter alone.`,
		Examples: "kvctl recover -dir /var/lib/orders",
		Setup: func(f *flag.FlagSet) console.Action {
			var r recovery
			f.StringVar(&r.dir, "dir", "", "the survivor's `DIR`")
			f.StringVar(&r.id, "id", "", "the voter's `ID`, if the directory does not tell it")
			r.keys.Define(f)
			return r.run
		},
	}
}

// recovery is one run of the command recover.
type recovery struct {
	dir, id string
	keys    console.DirKeys

	voterDir string
	stored   consensus.Stored
	nodes    []cluster.NodeID // whose data is in dir
}

const (
	hostRecovered = `Recovered. On every other host that has a directory, remove "raft" in it.
Keep "data": it may hold later writes than this host.
If this host is not in Peers, put it there on all hosts, in place of a lost one.
Start this host first, and the others as soon as it answers.
Restart the workers.
`
	voterRecovered = `Recovered. On every other voter, remove the voter's directory ("raft").
Keep "data": it may hold later writes than this node.
On every other redisserver, remove cluster.id and voters.json too.
Start this process first, and the others as soon as it answers.
Then add voters (kvctl voters add); a redisserver with -voter adds itself.
`
)

func (r *recovery) run(ctx context.Context, c *console.Console, args []string) error {
	if r.dir == "" || len(args) > 0 {
		return console.Usagef("recover takes one directory, after -dir")
	}
	found, err := r.inspect(ctx)
	if err != nil {
		return err
	}
	if err := c.Confirm(ctx, append(found, r.effects()...)...); err != nil {
		return err
	}
	next := hostRecovered
	if r.ofHost() {
		err = kvhost.RecoverEncrypted(ctx, r.dir, r.keys...)
	} else {
		next = voterRecovered
		err = r.recoverVoter(ctx)
	}
	if err != nil {
		return err
	}
	fmt.Fprint(c.Out, next)
	return nil
}

func (r *recovery) ofHost() bool { return console.PathExists(r.dir, "host.json") }

// inspect finds out whether the directory can be recovered, and describes its nodes.
func (r *recovery) inspect(ctx context.Context) (text []string, err error) {
	voters, nodes, err := StoresIn(r.dir)
	if err != nil {
		return nil, err
	}
	if len(voters) != 1 {
		return nil, fmt.Errorf("%q is not the directory of a host or of one voter", r.dir)
	}
	r.voterDir = voters[0]
	r.stored, err = consensus.Inspect(r.voterDir)
	if err != nil {
		return nil, err
	}
	r.nodes, text, err = inspectNodes(ctx, nodes, r.keys)
	if errors.Is(err, kv.ErrEncryptionKey) { // that is no damage
		return nil, err
	}
	if err != nil {
		return nil, fmt.Errorf("%w\nrecover another survivor; if there is none, "+
			"move that node's data away, recover, and move it back\n"+
			"if it cannot be opened then, a host keeps it in a folder damaged-TIME and starts "+
			"empty, so prefer a backup", err)
	}
	own := r.stored.ID
	if len(r.nodes) > 0 {
		own = cmp.Or(own, r.nodes[0].Host())
	}
	r.id = cmp.Or(r.id, own)
	switch {
	case own != "" && own != r.id:
		return nil, fmt.Errorf("%s belongs to voter %q, not to %q", r.dir, own, r.id)
	case r.addr() == "" && (own == "" || !r.ofHost()):
		return nil, console.Usagef("give -id, with the one of %q that has run in %s",
			storedVoters(r.stored), r.dir)
	}
	return text, nil
}

// addr returns the voter's last address, or "".
func (r *recovery) addr() string {
	for _, p := range r.stored.Voters {
		if p.ID == r.id {
			return p.Addr
		}
	}
	return r.stored.View.Nodes[cluster.NodeID(r.id)].Addr
}

// effects returns what the operator reads before the voter becomes the only one.
func (r *recovery) effects() []string {
	text := []string{describeVoter(r.stored)}
	v := r.stored.View
	for _, id := range v.GroupIDs() {
		var inSync []cluster.NodeID
		where := "elsewhere only"
		for _, m := range v.Groups[id].InSync() {
			inSync = append(inSync, m.Node)
			if slices.Contains(r.nodes, m.Node) {
				where = "here"
			}
		}
		text = append(text,
			fmt.Sprintf("  slots %s: in sync %s %v", v.Groups[id].Slots, where, inSync))
	}
	if !slices.Contains(storedVoters(r.stored), r.id) {
		text = append(text, "THIS VOTER WAS REMOVED, and knows nothing of the time since. "+
			"Take another survivor if there is one.")
	}
	return append(text, fmt.Sprintf("Voter %q becomes the only one of its cluster. Decisions that "+
		"it had not received are lost, and so are writes that only the lost disks had. Voters "+
		"that keep their old logs are refused from then on. Go on only if a majority of the "+
		"disks is gone for good, and do this for no second voter.", r.id))
}

// recoverVoter recovers a voter that is no part of a host.
func (r *recovery) recoverVoter(ctx context.Context) error {
	// The voter only needs its address. Nobody is to reach it yet.
	t, err := transport.NewNetwork().Listen(
		transport.MemoryOptions{NodeID: cluster.NodeID(r.id), Addr: r.addr()})
	if err != nil {
		return err
	}
	defer t.Close()
	return consensus.Recover(ctx, consensus.Options{
		ID: r.id, Dir: r.voterDir, Transport: t,
		Peers: []consensus.Peer{{ID: r.id, Addr: r.addr()}},
	})
}
