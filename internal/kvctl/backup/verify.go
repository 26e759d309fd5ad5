package backup

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"slices"
	"strings"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/cluster/consensus"
	"github.com/hessonite/kv/internal/backupset"
	"github.com/hessonite/kv/internal/kvctl/console"
	"github.com/hessonite/kv/internal/storage/badger"
	"github.com/hessonite/kv/kvarchive"
)

func VerifyCommand() console.Command {
	return console.Command{
		Name: "verify", Args: "PATH...", Min: 1, Max: -1, Files: true,
		Summary: "check a backup, an archive or a data directory",
		About: `For a backup, it reads every byte, and checks that no file and no slot is
missing. Single files count together as one backup, which must hold all slots.

For an archive, it checks the last restore point of each timeline, or the one
of -at.

Without -decrypt, it checks that encrypted files are still as they were written.
That does not show that your key opens them.

For the directory of a host, a node or a voter, it checks the checksums, and
shows how far the voter's log goes. It changes no data.`,
		Examples: "kvctl verify monday\nkvctl verify /var/lib/orders",
		Setup: func(f *flag.FlagSet) console.Action {
			var v verifyJob
			v.Choice.Define(f, "check an archive as it was at `TIME`")
			return v.run
		},
	}
}

// verifyJob is one run of the command verify.
type verifyJob struct{ Choice }

func (v *verifyJob) run(ctx context.Context, c *console.Console, paths []string) (err error) {
	if err := v.load(); err != nil {
		return err
	}
	var files []string
	for _, path := range paths {
		switch {
		case !console.IsDir(path) && !isBucket(path):
			files = append(files, path)
		case console.PathExists(path, backupset.ManifestName):
			err = errors.Join(err, v.verifyBackup(ctx, c, path))
		case isArchive(path):
			err = errors.Join(err, v.verifyArchive(ctx, c, path))
		default:
			err = errors.Join(err, verifyStopped(ctx, c, path, v.DirKeys))
		}
	}
	if len(files) > 0 {
		err = errors.Join(err, v.verifyBackup(ctx, c, files...))
	}
	return err
}

func (v *verifyJob) verifyBackup(ctx context.Context, c *console.Console, paths ...string) error {
	s, err := backupset.ReadWith(ctx, v.cipher, paths...)
	if err != nil {
		return err
	}
	console.PrintParagraphs(c.Out, Describe(s))
	if s.Format == 0 && s.Slots.Len() < cluster.NumSlots {
		return errors.New("the files are intact, but do not hold all slots")
	}
	sayIntact(c, s.Sealed)
	return nil
}

func sayIntact(c *console.Console, sealed bool) {
	fmt.Fprintln(c.Out, "It is intact and complete.")
	if sealed {
		fmt.Fprintln(c.Out, "To check that your key opens it, give -decrypt FILE.")
	}
}

// verifyArchive checks the chosen cut, or the last one of each timeline. It joins their errors.
func (v *verifyJob) verifyArchive(ctx context.Context, c *console.Console, dir string) (all error) {
	store, err := openArchive(c, dir)
	if err != nil {
		return err
	}
	timelines := []string{v.Timeline}
	if v.At == "" && v.Timeline == "" {
		moments, err := kvarchive.Moments(ctx, store)
		if err != nil {
			return err
		}
		if len(moments) == 0 {
			return fmt.Errorf("%s has no cut", dir)
		}
		timelines = nil
		for _, m := range moments {
			if !slices.Contains(timelines, m.Timeline) {
				timelines = append(timelines, m.Timeline)
			}
		}
	}
	for _, timeline := range timelines {
		all = errors.Join(all, v.verifyCut(ctx, c, store, timeline))
	}
	return all
}

func (v *verifyJob) verifyCut(
	ctx context.Context, c *console.Console, store kvarchive.Store, timeline string,
) error {
	m, content, err := v.find(ctx, store, timeline)
	if err != nil {
		return err
	}
	console.PrintParagraphs(c.Out, describeCut(m, content))
	if err := kvarchive.Verify(ctx, store, m); err != nil {
		return err
	}
	sayIntact(c, content.Encrypted && v.cipher == nil)
	return nil
}

// verifyStopped checks the voters and nodes in a directory. It goes on after a fault, to name all.
func verifyStopped(
	ctx context.Context, c *console.Console, dir string, keys console.DirKeys,
) error {
	voters, nodes, err := StoresIn(dir)
	if err == nil && len(voters)+len(nodes) == 0 {
		return fmt.Errorf("%s holds no finished backup, no node and no voter", dir)
	}
	if len(voters) == 0 && console.PathExists(dir, "host.json") {
		console.PrintParagraphs(c.Out, []string{dir + ": there is no voter's log."})
	}
	for _, path := range voters {
		s, fault := consensus.Inspect(path)
		switch {
		case errors.Is(fault, consensus.ErrNoState):
			console.PrintParagraphs(c.Out, []string{path + ": a voter without a log."})
		case fault != nil:
			err = errors.Join(err, fault)
		default:
			console.PrintParagraphs(c.Out, []string{path + ": intact. " + describeVoter(s)})
		}
	}
	_, text, fault := inspectNodes(ctx, nodes, keys)
	console.PrintParagraphs(c.Out, text)
	return errors.Join(err, fault)
}

func describeVoter(s consensus.Stored) string {
	return fmt.Sprintf("The log ends in term %d at entry %d, and lists the voters %s.",
		s.Term, s.Last, strings.Join(storedVoters(s), ", "))
}

func storedVoters(s consensus.Stored) (ids []string) {
	for _, p := range s.Voters {
		ids = append(ids, p.ID)
	}
	slices.Sort(ids)
	return ids
}

// inspectNodes returns the nodes whose directories are intact, and a paragraph for each.
func inspectNodes(
	ctx context.Context, dirs []string, keys console.DirKeys,
) (ids []cluster.NodeID, text []string, err error) {
	for _, dir := range dirs {
		found, fault := badger.Inspect(ctx, dir, keys...)
		if fault != nil {
			err = errors.Join(err, fault)
			continue
		}
		line := fmt.Sprintf("%s: the data of node %q is intact.", dir, found.Node)
		if !found.Closed {
			line = fmt.Sprintf("%s: the tables of node %q are intact. It was not closed, so its "+
				"last writes and its long values were not checked.", dir, found.Node)
		}
		if found.Copied {
			line += " The directory is a copy. It counts as in sync only if it was made after " +
				"the node's last Close."
		}
		ids = append(ids, found.Node)
		text = append(text, line)
	}
	return ids, text, err
}
