package report

// PlacementReport tells where the cluster wants its copies, and what moves to get them there.
type PlacementReport struct {
	Copies int          `json:"copies"` // of each entry
	Spread bool         `json:"spread"`
	Paused bool         `json:"paused"`
	Hosts  []HostReport `json:"hosts"`
	Moves  []MoveReport `json:"moves"`
}

// HostReport is a host that takes copies.
type HostReport struct {
	ID       string `json:"id"`
	Zone     string `json:"zone"`
	Draining bool   `json:"draining"`
	Trouble  string `json:"trouble"` // why it takes no new copy for now
	Copies   int    `json:"copies"`  // how many of its nodes are members of a group
	Slots    int    `json:"slots"`   // that it leads
	// Preferred says that it is in the zone in which primaries should be.
	Preferred bool `json:"preferred"`
}

// MoveReport is a move or a split that is under way.
type MoveReport struct {
	Group  string   `json:"group"`
	To     []string `json:"to"`     // the nodes that get a copy, or the lead
	Copied int      `json:"copied"` // how many of them are in sync by now
	From   string   `json:"from"`   // the node that then leaves, if any
	Slots  int      `json:"slots"`  // that split off; 0 if the group moves as a whole
	Reason string   `json:"reason"`
}
