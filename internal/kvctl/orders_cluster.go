package kvctl

import (
	"strconv"

	"github.com/hessonite/kv/internal/admin"
)

// This file has the commands about voters, the feature level and hosts.

func votersCommand() command {
	return queryCommand(command{
		name: "voters", summary: "list the Raft voters",
		about:    "Shows who leads, who answers, and where each log ends. It needs no quorum.",
		examples: "kvctl voters\nkvctl help voters add\nkvctl help voters remove",
	})
}

func addVoterCommand() command {
	return orderCommand(command{
		name: "voters add", args: "ID HOST:PORT", min: 2, max: 2,
		summary: "add a voter, or correct its address",
		about: `Start the new voter first, and give the address at which other nodes reach it.
Returns when it has caught up. End with three or five voters.`,
		examples: "kvctl voters add n4 n4.example.com:7000",
	}, targetAndValue, nil)
}

func removeVoterCommand() command {
	return orderCommand(command{
		name: "voters remove", args: "ID", min: 1, max: 1,
		summary: "take a voter's vote away",
		about: `It is refused if the other voters would have no majority, so remove dead voters
first. For a host of kvhost, use drain instead.`,
		examples: "kvctl voters remove n3",
	}, targetAndValue, nil)
}

func levelCommand() command {
	return orderCommand(command{
		name: "level", args: "[N|max]", max: 1,
		summary: "show or raise the feature level",
		about: `Raising it ends a rolling upgrade. Do that when every host runs the new release,
and you will not roll back. "max" is the highest level of the service.`,
		examples: "kvctl level\nkvctl level max",
	}, func(o *admin.Order, args []string) error {
		if len(args) == 0 {
			return nil
		}
		o.Name = "level raise"
		o.Value = args[0]
		if o.Value == "max" {
			return nil
		}
		return numberValue(o, args)
	}, nil)
}

// numberValue takes a number as the order's value.
func numberValue(o *admin.Order, args []string) error {
	o.Value = args[0]
	if _, err := strconv.ParseUint(o.Value, 10, 31); err != nil {
		return usagef("%q is no number that fits here", o.Value)
	}
	return nil
}

func planCommand() command {
	return queryCommand(command{
		name: "plan", summary: "show the hosts' shares and next moves (kvhost)",
		about: `Gives the reason for each step and each wait. During a pause it shows the steps
that would follow resume. It changes nothing.`,
		examples: "kvctl plan",
	})
}

func drainCommand() command {
	return orderCommand(command{
		name: "drain", args: "HOST", min: 1, max: 1,
		summary: "move all replicas and the vote off a host (kvhost)",
		about: `Returns when the host may stop for good. It may be down already. The drain goes
on if you interrupt kvctl: repeat the command to wait for it.`,
		examples: "kvctl drain n3",
	}, targetAndValue, nil)
}

func undrainCommand() command {
	return orderCommand(command{
		name: "undrain", args: "HOST", min: 1, max: 1,
		summary:  "let a host take replicas again (kvhost)",
		about:    "Ends a drain. A peer also gets its vote back.",
		examples: "kvctl undrain n3",
	}, targetAndValue, nil)
}

func pauseCommand() command {
	return orderCommand(command{
		name: "pause", summary: "stop all moves and repairs (kvhost)",
		about: `Pause before you place replicas by hand, add several hosts, or take one down for
long. Moves that still copy are cancelled. Failovers still happen.`,
		examples: "kvctl pause",
	}, targetAndValue, nil)
}

func resumeCommand() command {
	return orderCommand(command{
		name: "resume", summary: "end a pause (kvhost)",
		about:    "The hosts add the replicas that are missing, and drop those that are surplus.",
		examples: "kvctl plan\nkvctl resume",
	}, targetAndValue, nil)
}

func copiesCommand() command {
	return orderCommand(command{
		name: "copies", args: "N", min: 1, max: 1,
		summary: "set the replication factor (kvhost)",
		about: `N hosts will hold each entry. The command returns when that is decided, and the
hosts then add or drop replicas.`,
		examples: "kvctl copies 5",
	}, numberValue, nil)
}

func spreadCommand() command {
	return orderCommand(command{
		name: "spread", args: "on|off", min: 1, max: 1,
		summary:  "shard the data over all hosts (kvhost)",
		about:    "Groups split and move as needed. The keys of a batch then need one {tag}.",
		examples: "kvctl spread on",
	}, func(o *admin.Order, args []string) error {
		o.Value = args[0]
		if o.Value != "on" && o.Value != "off" {
			return usagef("spread is on or off")
		}
		return nil
	}, nil)
}
