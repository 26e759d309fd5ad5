package tui

import (
	"fmt"
	"net"
	"strconv"
	"strings"
	"text/tabwriter"
	"time"
	"unicode"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/examples/internal/progressbar"
	"github.com/hessonite/kv/kvhttp"
)

// picture is a cluster as it was a moment ago.
type picture struct {
	from    string                // the server that answered
	cluster map[string]string     // CLUSTER INFO; nil of a server that stands alone
	report  *kvhttp.ClusterReport // nil also of an older server
	nodes   []nodePicture
}

type nodePicture struct {
	id, name, Addr, master string // id: of CLUSTER NODES; name: the node's own
	primary, up            bool
	slots                  string
	epoch                  string
	info                   map[string]string // INFO; nil if it does not answer
	sync                   kv.SyncStatus     // Running while it syncs
}

// sample is how far a sync was at a moment.
type sample struct {
	read int64
	at   time.Time
}

// printable removes a terminal's control characters from a server's answer.
func printable(answer string) string {
	return strings.Map(func(r rune) rune {
		if r == '\n' || unicode.IsPrint(r) {
			return r
		}
		return -1
	}, answer)
}

// Fields reads lines of name:value.
func Fields(text string) map[string]string {
	m := map[string]string{}
	for _, l := range strings.Split(text, "\n") {
		if name, value, ok := strings.Cut(strings.TrimRight(l, "\r"), ":"); ok {
			m[name] = value
		}
	}
	return m
}

// ParseNode reads a line of CLUSTER NODES.
func ParseNode(line string) (nodePicture, error) {
	f := strings.Fields(line)
	if len(f) < 8 {
		return nodePicture{}, fmt.Errorf("malformed line of CLUSTER NODES: %.80q", line)
	}
	addr, rest, _ := strings.Cut(f[1], "@")
	n := nodePicture{id: f[0], name: f[0][:min(len(f[0]), 8)], master: f[3], epoch: f[6],
		primary: strings.Contains(f[2], "master"), slots: strings.Join(f[8:], ",")}
	if i := strings.LastIndex(addr, ":"); i > 0 {
		n.Addr = net.JoinHostPort(strings.Trim(addr[:i], "[]"), addr[i+1:])
	}
	if _, name, ok := strings.Cut(rest, "node="); ok {
		n.name = name
	}
	return n, nil
}

// node completes a node with its INFO; "" if it has not answered.
func (w *watcher) node(n nodePicture, info string) nodePicture {
	if info == "" {
		return n
	}
	n.info = Fields(info)
	if n.name == "" {
		n.name = "-"
		n.primary = true
	}
	if n.info["master_sync_in_progress"] != "1" {
		delete(w.last, n.Addr)
		return n
	}
	s := kv.SyncStatus{Running: true, Kind: "sync", Phase: n.info["node_state"], ETA: -1,
		TotalBytes: Number(n.info["master_sync_total_bytes"]),
		ReadBytes:  Number(n.info["master_sync_read_bytes"])}
	s.Percent, _ = strconv.ParseFloat(n.info["master_sync_perc"], 64)
	now := sample{s.ReadBytes, time.Now()}
	if before, ok := w.last[n.Addr]; ok && now.read >= before.read && now.at.After(before.at) {
		s.BytesPerSecond = float64(now.read-before.read) / now.at.Sub(before.at).Seconds()
		if left := Number(n.info["master_sync_left_bytes"]); left >= 0 && s.BytesPerSecond > 0 {
			s.ETA = time.Duration(float64(left) / s.BytesPerSecond * float64(time.Second))
		}
	}
	w.last[n.Addr] = now
	n.sync = s
	return n
}

func Number(s string) int64 {
	n, err := strconv.ParseInt(s, 10, 64)
	if err != nil {
		return -1
	}
	return n
}

// render draws the picture: the verdict and the problems, a line for each node and each group, and
// a bar for each sync.
func (p *picture) render(now time.Time) string {
	if len(p.nodes) == 0 {
		return p.summary(now)
	}
	var b strings.Builder
	b.WriteString(p.summary(now) + "\n" + p.table() + "\n")
	for _, n := range p.nodes {
		if n.slots != "" {
			b.WriteString(fold(fmt.Sprintf("%s  epoch %s, offset %s, slots %s", n.name,
				dash(n.epoch), dash(n.info["master_repl_offset"]), n.slots)))
		}
		if n.sync.Running {
			b.WriteString(fold(n.name + "  " + progressbar.Line(n.sync)))
		}
	}
	return b.String()
}

// table lists the nodes. It leaves out columns from the right until it fits.
func (p *picture) table() string {
	names := map[string]string{}
	for _, n := range p.nodes {
		names[n.id] = n.name
	}
	rows := [][]string{{"NODE", "CLIENTS", "ROLE", "STATE", "LAG", "KEYS", "MEMORY"}}
	for _, n := range p.nodes {
		rows = append(rows, p.row(n, names))
	}
	const essential = 4
	for n := len(rows[0]); ; n-- {
		var b strings.Builder
		t := tabwriter.NewWriter(&b, 0, 8, 2, ' ', 0)
		for _, row := range rows {
			fmt.Fprintln(t, strings.Join(row[:n], "\t"))
		}
		_ = t.Flush() // into memory
		if text := fold(b.String()); text == b.String() || n == essential {
			return text
		}
	}
}

func (p *picture) row(n nodePicture, names map[string]string) []string {
	role := "primary"
	switch {
	case !n.primary && names[n.master] != "":
		role = "replica of " + names[n.master]
	case !n.primary:
		role = "replica"
	case n.slots == "":
		role = "-"
	}
	if n.info == nil {
		return []string{n.name, dash(n.Addr), role, "DOWN", "-", "-", "-"}
	}
	keys := "0"
	if db, ok := n.info["db0"]; ok {
		keys, _, _ = strings.Cut(strings.TrimPrefix(db, "keys="), ",")
	}
	return []string{n.name, dash(n.Addr), role, dash(n.info["node_state"]), p.lag(n), keys,
		progressbar.Bytes(max(Number(n.info["used_memory_dataset"]), 0))}
}

// lag is how many records a replica is behind, by what its primary says.
func (p *picture) lag(n nodePicture) string {
	if n.primary {
		return "-"
	}
	for _, m := range p.nodes {
		if m.id != n.master || m.info == nil {
			continue
		}
		for i := 0; ; i++ {
			line, ok := m.info["slave"+strconv.Itoa(i)]
			if !ok {
				return "no link"
			}
			f := map[string]string{}
			for _, kv := range strings.Split(line, ",") {
				name, value, _ := strings.Cut(kv, "=")
				f[name] = value
			}
			if f["id"] == n.name {
				behind := max(Number(m.info["master_repl_offset"])-Number(f["offset"]), 0)
				if f["state"] != "online" {
					return fmt.Sprintf("%d, not in sync", behind)
				}
				return strconv.FormatInt(behind, 10)
			}
		}
	}
	return "-"
}

func dash(s string) string {
	if s == "" {
		return "-"
	}
	return s
}
