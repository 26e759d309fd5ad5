package cluster

import (
	"flag"

	"github.com/hessonite/kv/internal/admin"
	"github.com/hessonite/kv/internal/kvctl/console"
)

// This file has the commands about members, primaries and slots.

// nodeAndTarget takes the node that acts, and the target if there is one.
func nodeAndTarget(o *admin.Order, args []string) error {
	o.Node = args[0]
	if len(args) > 1 {
		o.Target = args[1]
	}
	return nil
}

// targetAndValue takes the target and the value, as far as there are any.
func targetAndValue(o *admin.Order, args []string) error {
	args = append(args, "", "")
	o.Target = args[0]
	o.Value = args[1]
	return nil
}

// nodeAndSlots takes the node that acts, and slots as the value.
func nodeAndSlots(o *admin.Order, args []string) (err error) {
	o.Node = args[0]
	o.Value, err = typedSlots(args[1])
	return err
}

func JoinCommand() console.Command {
	return orderCommand(console.Command{
		Name: "join", Args: "NODE GROUP", Min: 2, Max: 2,
		Summary: "make a node a member of a named group",
		About: `Returns when the node is in sync. The first node to join opens the group, with
all slots that have no owner. The copy goes on if you interrupt kvctl.`,
		Examples: "kvctl join n4 orders",
	}, nodeAndTarget, nil)
}

func ReplicateCommand() console.Command {
	return orderCommand(console.Command{
		Name: "replicate", Args: "NODE PRIMARY", Min: 2, Max: 2,
		Summary: "make a node a replica of a primary",
		About: `Returns when the node is in sync. Its earlier data is replaced once the copy is
complete. If you interrupt kvctl before that, the node goes back to what it was.`,
		Examples: `kvctl replicate n4 n1
# Let the copy go on without kvctl:
kvctl replicate n4 n1 -async`,
	}, nodeAndTarget, func(o *admin.Order, f *flag.FlagSet) {
		f.BoolVar(&o.Async, "async", false, "return when the copy has begun")
	})
}

func DetachCommand() console.Command {
	return orderCommand(console.Command{
		Name: "detach", Args: "NODE", Min: 1, Max: 1,
		Summary:  "take a replica out of its group",
		About:    "The node keeps its data, and still forwards requests.",
		Examples: "kvctl detach n3",
	}, nodeAndTarget, nil)
}

func ForgetCommand() console.Command {
	return orderCommand(console.Command{
		Name: "forget", Args: "NODE", Min: 1, Max: 1,
		Summary:  "remove a stopped node from the cluster",
		About:    "Any other node can run it. For a host of kvhost, use drain instead.",
		Examples: "kvctl forget n3\nkvctl voters remove n3",
	}, targetAndValue, nil)
}

func ResetCommand() console.Command {
	return orderCommand(console.Command{
		Name: "reset", Args: "NODE", Min: 1, Max: 1,
		Summary:  "drop all data of a node",
		About:    "The node leaves its group, and is empty. This also ends the state Failed.",
		Examples: "kvctl reset n3\nkvctl join n3 orders",
	}, nodeAndTarget, nil)
}

func HandoverCommand() console.Command {
	return orderCommand(console.Command{
		Name: "handover", Args: "PRIMARY", Min: 1, Max: 1,
		Summary: "move the primary role to a replica (switchover)",
		About: `Writes wait for a moment, and none fails. Without -to, a node that is a replica
already has nothing to do. So you can run it before you stop any member.
With Spread, name nodes such as n1#2, and expect the roles to be balanced again.`,
		Examples: "kvctl handover n1\nkvctl handover n1 -to n2",
	}, nodeAndTarget, func(o *admin.Order, f *flag.FlagSet) {
		f.StringVar(&o.Target, "to", "", "the `NODE` that is to lead, instead of the best replica")
	})
}

func AssignCommand() console.Command {
	return orderCommand(console.Command{
		Name: "assign", Args: "NODE SLOTS", Min: 2, Max: 2,
		Summary: "give slots without an owner to a node",
		About: `A primary adds the slots to its group. A node without a group opens one.
SLOTS is a list such as 0-8191,9000, or "all", or "unowned".`,
		Examples: `kvctl assign n1 unowned
# Serve the data that a restore has left on n2:
kvctl assign n2 all -adopt -name orders`,
	}, nodeAndSlots, func(o *admin.Order, f *flag.FlagSet) {
		f.BoolVar(&o.Adopt, "adopt", false, "keep the data that the node holds in the slots")
		f.StringVar(&o.Target, "name", "", "the `NAME` of the new group")
	})
}

func ReleaseCommand() console.Command {
	return orderCommand(console.Command{
		Name: "release", Args: "PRIMARY SLOTS", Min: 2, Max: 2,
		Summary: "stop serving slots",
		About: `The slots have no owner until assign. Their data stays, and does not move.
SLOTS is a list such as 0-8191,9000, or "all" for those of the group.`,
		Examples: "kvctl release n1 0-8191",
	}, nodeAndSlots, nil)
}

func SplitCommand() console.Command {
	return orderCommand(console.Command{
		Name: "split", Args: "SLOTS NODE...", Max: -1,
		Summary: "let replicas leave their group with slots",
		About: `The nodes form a new group, and the first is preferred to lead it. They must be
replicas in sync, and the slots whole shards. Each part needs MinInSync members.
Groups never merge. With kvhost, use spread instead.`,
		Examples: `kvctl split 0-8191 n4 n5 n6
# Withdraw a plan that a dead primary has left:
kvctl split -cancel orders`,
	}, func(o *admin.Order, args []string) (err error) {
		switch {
		case o.Target != "" && len(args) == 0:
			o.Name = "split cancel"
			return nil
		case o.Target != "" || len(args) < 2:
			return console.Usagef("split needs either SLOTS and nodes, or -cancel GROUP")
		}
		o.To = args[1:]
		o.Value, err = typedSlots(args[0])
		return err
	}, func(o *admin.Order, f *flag.FlagSet) {
		f.StringVar(&o.Target, "cancel", "", "withdraw the planned split of this `GROUP`")
	})
}
