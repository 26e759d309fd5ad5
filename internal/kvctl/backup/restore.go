package backup

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/admin"
	"github.com/hessonite/kv/internal/backupset"
	"github.com/hessonite/kv/internal/disk"
	"github.com/hessonite/kv/internal/kvctl/client"
	"github.com/hessonite/kv/internal/kvctl/console"
	"github.com/hessonite/kv/internal/rawqueue"
	"github.com/hessonite/kv/kvhost"
)

func RestoreCommand() console.Command {
	return console.Command{
		Name: "restore", Args: "BACKUP", Max: -1, Online: true, Asks: true, Files: true,
		Summary: "restore a backup into directories or running nodes",
		About: `BACKUP is a directory of kvctl backup, or several files. All of it is checked
before anything changes. Write into directories as the user of the service.

Hosts of kvhost: stop all, and run it on every peer, with an empty -dir. The
peer whose ID sorts first gets all the data, and the others will wait for it.
With -cluster, those need no BACKUP. Then start the hosts in any order. Or run
it only on that first peer, and start that one before the others.

Nodes that you place: -to names a running node without a group for each group,
in the order that kvctl verify shows. "-" leaves a group out.

A single host or a standalone node: give -standalone, and a backup of one group.
A standalone node also needs -id, if it has one in its options.

If the service has an encryption key, give -encryption-key-file. An encrypted
backup needs that, or -unencrypted, to be restored into -dir.

Under another -cluster than the backup's, all jobs are paused until kvctl jobs
resume -all. -standalone asks whether jobs shall run, and -yes runs them.

For point-in-time recovery, give -at, and an archive as BACKUP. kvctl takes its
last restore point at or before TIME, which needs a zone, or is "latest" or
"5m ago". It asks if the archive has nothing of the 15 minutes before TIME.`,
		Examples: `kvctl restore -id n1 -peers n1=a:7001,n2=b:7001,n3=c:7001 -dir data monday
kvctl restore -to n1,n4 monday
kvctl restore -standalone -dir data monday
kvctl restore -standalone -dir data -at 2027-01-31T14:05Z /mnt/archive`,
		Setup: func(f *flag.FlagSet) console.Action {
			var r restoreJob
			f.StringVar(&r.dir, "dir", "", "restore into `DIR`")
			f.StringVar(&r.id, "id", "", "the `ID` of this peer or node")
			f.StringVar(&r.peers, "peers", "", "the `LIST` of all peers, as the hosts have it")
			f.StringVar(&r.cluster, "cluster", "", "the cluster's `NAME` (default: as in BACKUP)")
			f.BoolVar(&r.standalone, "standalone", false, "-dir is that of a standalone node")
			f.StringVar(&r.to, "to", "", "restore into these running `NODES`")
			f.BoolVar(&r.unencrypted, "unencrypted", false,
				"write an encrypted backup into -dir as plain text")
			r.Choice.Define(f, "restore an archive as it was at `TIME`")
			return r.run
		},
	}
}

const (
	jobsQuestion = "Shall the jobs in this data run? After a disaster they should. In a copy for " +
		"staging, they would reach your customers again. Any answer but yes restores the data " +
		"with all jobs paused."
	jobsArePaused = "All jobs are paused. To let them run: kvctl jobs resume -all"
)

// restoreJob is one run of the command restore.
type restoreJob struct {
	dir, id, peers, cluster, to string
	Choice
	standalone, unencrypted bool

	set backupset.Set
}

func (r *restoreJob) run(ctx context.Context, c *console.Console, args []string) (err error) {
	var restore func(context.Context, *console.Console) error
	ofHost := r.id + r.peers + r.cluster
	switch {
	case r.to != "" && r.DirKeys != nil:
		return console.Usagef("running nodes have their own keys; -%s is for -dir",
			console.DirKeyFlag)
	case r.to != "" && ofHost+r.dir == "" && !r.standalone:
		restore = r.intoNodes
	case r.to == "" && r.dir != "" && r.standalone && r.peers+r.cluster == "":
		restore = r.intoStandalone
	case r.to == "" && r.dir != "" && !r.standalone && r.id != "" && r.peers != "":
		restore = r.intoPeer
	default:
		return console.Usagef("give -id, -peers and -dir; or -to; or -standalone and -dir")
	}
	if len(args) > 0 {
		r.set, err = r.ReadBackup(ctx, c, args)
		if err != nil {
			return err
		}
		r.cluster = cmp.Or(r.cluster, r.set.Cluster())
		console.PrintParagraphs(c.Errs, Describe(r.set))
	} else if r.cluster == "" || r.firstPeer() == r.id {
		return console.Usagef("restore needs BACKUP")
	}
	writesData := r.standalone || r.to == "" && r.firstPeer() == r.id
	if writesData && r.Encrypted && r.DirKeys == nil && !r.unencrypted {
		return fmt.Errorf("nothing was changed: the backup is encrypted, and its data would lie "+
			"in %s as plain text; give the service's key with -%s, or accept that with -unencrypted",
			r.dir, console.DirKeyFlag)
	}
	ctx, closeFiles := context.WithCancel(ctx)
	defer closeFiles()
	return restore(ctx, c)
}

// firstPeer returns the ID that sorts first. That peer gets all the data.
func (r *restoreJob) firstPeer() string {
	var ids []string
	for entry := range strings.SplitSeq(r.peers, ",") {
		id, _, _ := strings.Cut(entry, "=")
		ids = append(ids, strings.TrimSpace(id))
	}
	return slices.Min(ids)
}

// intoPeer restores into the directory of one host of a cluster.
func (r *restoreJob) intoPeer(ctx context.Context, c *console.Console) error {
	if r.cluster == "" {
		return console.Usagef("the backup names no cluster; give -cluster")
	}
	if len(r.set.Groups) > 0 && r.set.Slots.Len() < cluster.NumSlots {
		return errors.New("hosts need a backup of all slots")
	}
	var groups []kvhost.GroupBackup
	for _, g := range r.set.Groups {
		groups = append(groups, kvhost.GroupBackup{Name: g.Name, Files: g.Open(ctx)})
	}
	o := kvhost.Options{Cluster: r.cluster, ID: r.id, Dir: r.dir,
		Peers: strings.Split(r.peers, ","), Node: kv.Options{EncryptionKey: r.DirKeys.First()}}
	p := r.set.Placement
	o.Copies = min(p.Copies, len(o.Peers))
	o.Spread = p.Spread
	o.SplitFloor = p.Floor
	if err := kvhost.Restore(ctx, o, groups...); err != nil {
		return err
	}
	done := fmt.Sprintf("Peer %q has the data.", r.id)
	if r.id != r.firstPeer() {
		done = fmt.Sprintf("Peer %q will get the data from %q.", r.id, r.firstPeer())
	}
	text := []string{done +
		" Start the hosts when this has run on every peer, or the one with the data first."}
	if len(groups) > 0 && r.cluster != r.set.Cluster() {
		text = append(text, jobsArePaused)
	}
	console.PrintParagraphs(c.Out, text)
	return nil
}

// intoStandalone restores into the directory of a standalone node, or of a single host.
func (r *restoreJob) intoStandalone(ctx context.Context, c *console.Console) (err error) {
	if len(r.set.Groups) > 1 {
		return errors.New("a standalone node holds one group, and the backup has more")
	}
	files := r.set.Groups[0].Open(ctx)
	if holdsNode(r.dir) { // it may be a member of a cluster, which must not be opened alone
		return fmt.Errorf("%s holds a node, and a restore overwrites nothing; "+
			"stop the node, and move the directory away", r.dir)
	}
	runsJobs := c.Confirm(ctx, jobsQuestion) == nil
	n, err := kv.Open(ctx, kv.Options{ID: r.id, Dir: r.dir, EncryptionKey: r.DirKeys.First()})
	if err != nil {
		return err
	}
	var later []kv.RestoreOption
	for _, f := range files[1:] {
		later = append(later, kv.Incremental(f))
	}
	// Open refuses a directory with this mark. Without it, an unfinished restore would leave a node
	// that starts, and is empty.
	mark := filepath.Join(r.dir, restoringDir)
	err = disk.MkdirAll(disk.OS{}, mark)
	if err == nil {
		_, err = kv.Restore(ctx, n, files[0], later...)
	}
	if err == nil && !runsJobs {
		err = rawqueue.PauseAll(ctx, n)
	}
	unfinished := func(err error) error {
		return fmt.Errorf("%w; empty %s before you try again", err, r.dir)
	}
	if err := errors.Join(err, n.Close()); err != nil {
		return unfinished(err)
	}
	if err := errors.Join(os.Remove(mark), disk.OS{}.Sync(r.dir)); err != nil {
		return unfinished(err)
	}
	text := []string{r.dir + " has the data. Start the node."}
	if !runsJobs {
		text = append(text, jobsArePaused)
	}
	console.PrintParagraphs(c.Out, text)
	return nil
}

// upload is the restore of one group into a running node.
type upload struct {
	backupset.Chain
	addr, route string
}

const skipGroup = "-"

// intoNodes sends each group to the running node that -to names for it.
func (r *restoreJob) intoNodes(ctx context.Context, c *console.Console) error {
	nodes := strings.Split(r.to, ",")
	if len(nodes) != len(r.set.Groups) {
		return console.Usagef("-to needs one node for each group: %d, not %d",
			len(r.set.Groups), len(nodes))
	}
	cl, err := client.Connect(c)
	if err != nil {
		return err
	}
	if err := cl.CheckOneCluster(ctx); err != nil {
		return fmt.Errorf("nothing was changed: %w", err)
	}
	uploads, effects, err := r.planUploads(ctx, cl, nodes)
	if err != nil {
		return err
	}
	effects = append(effects, "Consumers that run there take the backup's jobs at once. For a "+
		"staging copy, stop them first, or restore into a directory.")
	if err := c.Confirm(ctx, effects...); err != nil {
		return err
	}
	for i, node := range nodes {
		if node == skipGroup {
			continue
		}
		result, err := uploads[i].send(ctx, cl)
		if err != nil {
			return fmt.Errorf("node %q: %w\nto go on from here, give -to %s", node, err,
				admin.Quote(strings.Join(nodes, ",")))
		}
		nodes[i] = skipGroup
		console.PrintParagraphs(c.Out, []string{result.Text})
	}
	fmt.Fprintln(c.Out, "In a cluster, add replicas with `kvctl replicate NODE PRIMARY`.")
	return nil
}

// planUploads asks all nodes first, so that one that refuses leaves no half restore.
func (r *restoreJob) planUploads(
	ctx context.Context, cl *client.Client, nodes []string,
) (uploads map[int]upload, effects []string, err error) {
	uploads = map[int]upload{}
	for i, g := range r.set.Groups {
		if nodes[i] == skipGroup {
			continue
		}
		if slices.Contains(nodes[:i], nodes[i]) {
			return nil, nil, console.Usagef("-to names %q twice; a node holds one group", nodes[i])
		}
		q := url.Values{"node": {nodes[i]}, "name": {g.Name}, "slots": {g.Last().Slots.String()}}
		for _, f := range g.Files {
			q.Add("size", fmt.Sprint(f.Summary.Size))
		}
		u := upload{Chain: g, route: "restore?" + q.Encode()}
		u.addr, err = cl.FindNode(ctx, nodes[i])
		if err != nil {
			return nil, nil, fmt.Errorf("node %q: %w", nodes[i], err)
		}
		var check admin.Result
		if err := cl.Get(ctx, u.addr, u.route, &check); err != nil {
			return nil, nil, fmt.Errorf("node %q: %w", nodes[i], err)
		}
		uploads[i] = u
		effects = append(effects, fmt.Sprintf("%s It gets slots %s.", check.Text, g.Last().Slots))
	}
	if len(uploads) == 0 {
		return nil, nil, console.Usagef("-to names no node")
	}
	return uploads, effects, nil
}

// restoreStall leaves the node time to install the data after the last byte.
const restoreStall = 30 * time.Minute

// send uploads all files of the group as one stream.
func (u upload) send(ctx context.Context, cl *client.Client) (result admin.Result, err error) {
	ctx, progress, stop := client.UntilStalled(ctx, restoreStall)
	defer stop()
	body := io.TeeReader(io.MultiReader(u.Open(ctx)...), progress)
	answer, err := cl.Send(ctx, http.MethodPut, u.addr, u.route, body)
	if err != nil {
		return result, client.UnknownUnlessRefused(err)
	}
	defer answer.Body.Close()
	err = client.DecodeAnswer(answer.Body, &result)
	return result, client.UnknownUnlessRefused(err)
}
