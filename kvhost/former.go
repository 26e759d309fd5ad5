package kvhost

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/hessonite/kv/cluster/consensus"
	"github.com/hessonite/kv/internal/disk"
	"github.com/hessonite/kv/internal/survey"
)

// A directory that starts under wholly other Peers has either moved with its cluster, or is a copy,
// as for a staging system. Nothing tells the two apart. In the second case the original still runs
// at the addresses in the copied log, and would take the copy for one of its own hosts. So these
// become former addresses, which the host does not dial: see fence.go.
//
// The original never calls, because it does not know the copy's addresses. A copy with a secret of
// its own would fail every handshake anyway. While the view lists another process under a host's
// ID, its nodes dial only for surveys, and its voter does not correct its address in the log.

// formerFile holds the former addresses, one a line. It outlasts restarts, because the log goes on
// naming the hosts that were not copied.
const formerFile = "former-addresses"

// formerAddresses returns the addresses that the host must not dial. moved means that Peers has
// the address of no voter in the log. The addresses in the log are on the disk by then.
func (c *settings) formerAddresses() (former []string, moved bool, _ error) {
	if c.Dir == "" {
		return nil, false, nil
	}
	text, err := os.ReadFile(filepath.Join(c.Dir, formerFile))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, false, diskError(err)
	}
	former = strings.Fields(string(text))
	stored := c.storedAddresses()
	// An unlisted host goes by its last address. A transport that the caller has put there shows that
	// it has not moved. Otherwise it may be a copy, and would make its peers dial the original.
	if len(stored) == 0 || c.unlisted && c.Transport != nil {
		return former, false, nil
	}
	if c.unlisted {
		return nil, false, invalid("Options.Peers has neither this host nor the address of any "+
			"earlier voter, so %s may be another host's by now; correct Peers, or set "+
			"Options.Advertise", c.Advertise)
	}
	all := slices.Compact(slices.Sorted(slices.Values(append(stored, former...))))
	if slices.Equal(all, former) {
		return all, true, nil // without a write, a host can start on a full disk
	}
	return all, true, c.noteFormer(all)
}

// storedAddresses returns all addresses in the voter's log, unless Peers has one of its voters'.
func (c *settings) storedAddresses() (all []string) {
	if o, _ := readOwner(c.Dir); c.isPeer && o.Addr == c.Advertise && c.listsAddr(o.Addr) {
		return nil // it is where it was, which spares most starts a pass over the log
	}
	// The voter reports a fault of its files, and puts a damaged log aside.
	s, err := consensus.Inspect(filepath.Join(c.Dir, voterDir))
	if err != nil || slices.ContainsFunc(s.Voters,
		func(p consensus.Peer) bool { return c.listsAddr(p.Addr) }) {
		return nil
	}
	for _, p := range s.Voters {
		all = append(all, p.Addr)
	}
	for _, n := range s.View.Nodes {
		all = append(all, n.Addr)
	}
	return slices.DeleteFunc(all, func(addr string) bool {
		return addr == "" || addr == survey.LoneAddr || c.listsAddr(addr)
	})
}

func (c *settings) listsAddr(addr string) bool {
	return slices.ContainsFunc(c.peers, func(p consensus.Peer) bool { return p.Addr == addr })
}

// noteFormer replaces the former addresses on the disk.
func (c *settings) noteFormer(all []string) error {
	if c.Dir == "" {
		return nil
	}
	text := []byte(strings.Join(all, "\n") + "\n")
	return diskError(disk.Replace(disk.OS{}, filepath.Join(c.Dir, formerFile), text))
}
