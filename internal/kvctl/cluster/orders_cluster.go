package cluster

import (
	"strconv"

	"github.com/hessonite/kv/internal/admin"
	"github.com/hessonite/kv/internal/kvctl/console"
)

// This file has the commands about voters, the feature level and hosts.

func VotersCommand() console.Command {
	return queryCommand(console.Command{
		Name: "voters", Summary: "list the Raft voters",
		About:    "Shows who leads, who answers, and where each log ends. It needs no quorum.",
		Examples: "kvctl voters\nkvctl help voters add\nkvctl help voters remove",
	})
}

func AddVoterCommand() console.Command {
	return orderCommand(console.Command{
		Name: "voters add", Args: "ID HOST:PORT", Min: 2, Max: 2,
		Summary: "add a voter, or correct its address",
		About: `Start the new voter first, and give the address at which other nodes reach it.
Returns when it has caught up. End with three or five voters.`,
		Examples: "kvctl voters add n4 n4.example.com:7000",
	}, targetAndValue, nil)
}

func RemoveVoterCommand() console.Command {
	return orderCommand(console.Command{
		Name: "voters remove", Args: "ID", Min: 1, Max: 1,
		Summary: "take a voter's vote away",
		About: `It is refused if the other voters would have no majority, so remove dead voters
first. For a host of kvhost, use drain instead.`,
		Examples: "kvctl voters remove n3",
	}, targetAndValue, nil)
}

func LevelCommand() console.Command {
	return orderCommand(console.Command{
		Name: "level", Args: "[N|max]", Max: 1,
		Summary: "show or raise the feature level",
		About: `Raising it ends a rolling upgrade. Do that when every host runs the new release,
and you will not roll back. "max" is the highest level of the service.`,
		Examples: "kvctl level\nkvctl level max",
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
		return console.Usagef("%q is no number that fits here", o.Value)
	}
	return nil
}

func PlanCommand() console.Command {
	return queryCommand(console.Command{
		Name: "plan", Summary: "show the hosts' shares and next moves (kvhost)",
		About: `Gives the reason for each step and each wait. During a pause it shows the steps
that would follow resume. It changes nothing.`,
		Examples: "kvctl plan",
	})
}

func DrainCommand() console.Command {
	return orderCommand(console.Command{
		Name: "drain", Args: "HOST", Min: 1, Max: 1,
		Summary: "move all replicas and the vote off a host (kvhost)",
		About: `Returns when the host may stop for good. It may be down already. The drain goes
on if you interrupt kvctl: repeat the command to wait for it.`,
		Examples: "kvctl drain n3",
	}, targetAndValue, nil)
}

func UndrainCommand() console.Command {
	return orderCommand(console.Command{
		Name: "undrain", Args: "HOST", Min: 1, Max: 1,
		Summary:  "let a host take replicas again (kvhost)",
		About:    "Ends a drain. A peer also gets its vote back.",
		Examples: "kvctl undrain n3",
	}, targetAndValue, nil)
}

func PauseCommand() console.Command {
	return orderCommand(console.Command{
		Name: "pause", Summary: "stop all moves and repairs (kvhost)",
		About: `Pause before you place replicas by hand, add several hosts, or take one down for
long. Moves that still copy are cancelled. Failovers still happen.`,
		Examples: "kvctl pause",
	}, targetAndValue, nil)
}

func ResumeCommand() console.Command {
	return orderCommand(console.Command{
		Name: "resume", Summary: "end a pause (kvhost)",
		About:    "The hosts add the replicas that are missing, and drop those that are surplus.",
		Examples: "kvctl plan\nkvctl resume",
	}, targetAndValue, nil)
}

func CopiesCommand() console.Command {
	return orderCommand(console.Command{
		Name: "copies", Args: "N", Min: 1, Max: 1,
		Summary: "set the replication factor (kvhost)",
		About: `N hosts will hold each entry. The command returns when that is decided, and the
hosts then add or drop replicas.`,
		Examples: "kvctl copies 5",
	}, numberValue, nil)
}

func SpreadCommand() console.Command {
	return orderCommand(console.Command{
		Name: "spread", Args: "on|off", Min: 1, Max: 1,
		Summary:  "shard the data over all hosts (kvhost)",
		About:    "Groups split and move as needed. The keys of a batch then need one {tag}.",
		Examples: "kvctl spread on",
	}, func(o *admin.Order, args []string) error {
		o.Value = args[0]
		if o.Value != "on" && o.Value != "off" {
			return console.Usagef("spread is on or off")
		}
		return nil
	}, nil)
}
