package backup

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"maps"
	"mime"
	"mime/multipart"
	"net/http"
	"net/url"
	"path/filepath"
	"slices"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/admin"
	"github.com/hessonite/kv/internal/backupset"
	"github.com/hessonite/kv/internal/disk"
	"github.com/hessonite/kv/internal/kvctl/client"
	"github.com/hessonite/kv/internal/kvctl/console"
	"github.com/hessonite/kv/internal/survey"
	"github.com/hessonite/kv/kvarchive"
	"github.com/hessonite/kv/kvhttp/report"
)

// backupTries is how often a backup begins before it falls back or fails.
const backupTries = 3

// StallLimit is how long a transfer may go without a byte before it is given up.
const StallLimit = 5 * time.Minute

func BackupCommand() console.Command {
	return console.Command{
		Name: "backup", Args: "BACKUP", Min: 1, Max: 1, Online: true, Files: true,
		Summary: "back up all groups into a new directory",
		About: `Clients go on meanwhile. All groups are saved at one consistent snapshot, or the
backup fails. With -stale, each group is saved by itself, so the backup may hold
half a transaction. BACKUP appears only when it is complete, checked and synced.

With -since, the backup is incremental. After many deletions, a restart, a
failover or 30 days, a group may have to be saved in full. The earlier files are
linked or copied into BACKUP, so any backup can be deleted at any time.

With -encrypt, the files are encrypted for a public key of kvctl keygen. Only
its private key restores them. -since and kvctl verify work without it.

If a host encrypts its data, a backup needs -encrypt or -unencrypted. Only one
that builds on a readable backup is made without them, with a warning.`,
		Examples: "kvctl backup monday\nkvctl backup -since monday tuesday\n" +
			"kvctl backup -encrypt age1ql3z… monday",
		Setup: func(f *flag.FlagSet) console.Action {
			var b backupJob
			f.StringVar(&b.since, "since", "", "build on the earlier backup in `DIR`")
			f.BoolVar(&b.stale, "stale", false,
				"save each group by itself, also from a replica without a primary")
			f.BoolVar(&b.compress, "compress", false, "compress the files with zstd")
			f.StringVar(&b.encrypt, "encrypt", "", "compress, and encrypt for these public `KEYS`")
			f.BoolVar(&b.unencrypted, "unencrypted", false,
				"make a readable backup although the hosts encrypt their data")
			return b.run
		},
	}
}

// backupJob is one run of the command backup.
type backupJob struct {
	since, encrypt               string
	stale, compress, unencrypted bool

	cipher  kvarchive.Cipher
	cl      *client.Client
	earlier backupset.Set
}

func (b *backupJob) run(ctx context.Context, c *console.Console, args []string) (err error) {
	target := filepath.Clean(args[0])
	if console.PathExists(target) {
		return fmt.Errorf("%s exists, and a backup overwrites nothing; name a new directory",
			target)
	}
	if b.encrypt != "" && b.unencrypted {
		return console.Usagef("give either -encrypt or -unencrypted")
	}
	b.cipher, err = publicKeys(b.encrypt)
	if err != nil {
		return err
	}
	b.cl, err = client.Connect(c)
	if err != nil {
		return err
	}
	if b.since != "" {
		b.earlier, err = backupset.Read(ctx, b.since)
		if err != nil {
			return fmt.Errorf("-since: %w", err)
		}
		if b.earlier.Key != "" && b.cipher == nil {
			return console.Usagef("-since: %v; give -encrypt", backupset.ErrPlain)
		}
	}
	if err := b.cl.CheckOneCluster(ctx); err != nil {
		return fmt.Errorf("no backup was made: %w", err)
	}
	if err := b.checkReadable(ctx, c); err != nil {
		return fmt.Errorf("no backup was made: %w", err)
	}
	s, err := b.write(ctx, c, target)
	if err != nil {
		return fmt.Errorf("no backup was made: %w", err)
	}
	console.PrintParagraphs(c.Out, append(Describe(s), target+" is complete."))
	return nil
}

// checkReadable refuses a backup that would show what the hosts encrypt. A series of readable
// backups goes on, because it may be the only one.
func (b *backupJob) checkReadable(ctx context.Context, c *console.Console) error {
	if b.cipher != nil || b.unencrypted {
		return nil
	}
	status := b.cl.FetchReport(ctx)
	if status.Err != nil {
		return status.Err
	}
	encrypts := func(n report.ClusterNode) bool { return n.KeyID != "" && n.KeyID != survey.NoKey }
	if !slices.ContainsFunc(status.Nodes, encrypts) {
		return nil
	}
	const advice = "the hosts encrypt their data, and anybody can read a backup without " +
		"-encrypt; make keys with `kvctl keygen`, or choose a readable backup with -unencrypted"
	if b.since == "" {
		return errors.New(advice)
	}
	c.Complain(advice)
	return nil
}

// write tries a cut first. It tries that again only if the transfer breaks off: the cluster has
// repeated the cut itself, and each try holds up writers. A single group can do without a cut.
func (b *backupJob) write(
	ctx context.Context, c *console.Console, target string,
) (backupset.Set, error) {
	whyNoCut := ""
	if b.stale {
		whyNoCut = "-stale was given"
	}
	for try := 1; ; try++ {
		s, err := backupset.Write(ctx, disk.OS{}, target, b.earlier,
			func(d *backupset.Draft) error { return b.fetch(ctx, d, whyNoCut) })
		inCut := errors.As(err, new(cutError))
		switch {
		case err == nil || ctx.Err() != nil:
			return s, err
		case inCut && (try == backupTries || !errors.As(err, new(client.BrokenOffError))):
			whyNoCut = fmt.Sprintf("%.500s", err)
			try = 0
		case inCut || (errors.Is(err, backupset.ErrMisfit) && try < backupTries):
			c.Complain(err.Error() + "; starting again")
		default:
			return s, err
		}
	}
}

// cutError is the error of a cut.
type cutError struct{ error }

func (e cutError) Unwrap() error { return e.error }

// fetch fills a draft with all groups. It makes a cut unless whyNoCut gives a reason.
func (b *backupJob) fetch(ctx context.Context, d *backupset.Draft, whyNoCut string) error {
	d.Stale = b.stale
	d.Cut = whyNoCut == ""
	d.WhyNoCut = whyNoCut
	if b.compress || b.cipher != nil {
		d.Pack(b.cipher)
	}
	var groups []admin.Group
	addr, err := b.cl.GetAny(ctx, b.route("groups", url.Values{}), &groups)
	if err != nil {
		return err
	}
	for _, g := range groups {
		d.Slots = d.Slots.Union(g.Slots)
	}
	if !d.Cut && !b.stale && len(groups) > 1 {
		return fmt.Errorf("the groups have no consistent snapshot: %s\ntry again; or give -stale to "+
			"save each group by itself, which may save half a transaction", whyNoCut)
	}
	if !d.Cut {
		return b.fetchEach(ctx, d, groups)
	}
	if err := b.fetchCut(ctx, d, addr); err != nil {
		return cutError{err}
	}
	return nil
}

// route returns the path of a request, with -stale in its query.
func (b *backupJob) route(name string, q url.Values) string {
	if b.stale {
		q.Set("stale", "")
	}
	return name + "?" + q.Encode()
}

// fetchCut fetches all groups as they were at one moment.
func (b *backupJob) fetchCut(ctx context.Context, d *backupset.Draft, addr string) error {
	since, err := json.Marshal(slices.Collect(maps.Values(d.Since())))
	if err != nil {
		return err
	}
	return b.download(ctx, http.MethodPost, addr, "cut", since,
		func(h http.Header, body io.Reader) error {
			_, params, err := mime.ParseMediaType(h.Get("Content-Type"))
			if err != nil {
				return err
			}
			parts := multipart.NewReader(body, params["boundary"])
			for {
				part, err := parts.NextRawPart()
				if err == io.EOF { // the last boundary
					return nil
				}
				if err != nil {
					return err
				}
				if err := savePart(d, part); err != nil {
					return err
				}
			}
		})
}

func savePart(d *backupset.Draft, part *multipart.Part) error {
	id, badID := cluster.ParseID(part.Header.Get(admin.GroupHeader))
	name, badName := url.QueryUnescape(part.Header.Get(admin.NameHeader))
	if err := errors.Join(badID, badName); err != nil {
		return err
	}
	return d.Save(cluster.GroupID(id), name, part)
}

// fetchEach fetches one group after the other, each from the first address that has it.
func (b *backupJob) fetchEach(ctx context.Context, d *backupset.Draft, groups []admin.Group) error {
	since := d.Since()
	for _, g := range groups {
		q := url.Values{"group": {g.ID.String()}, "since": {since[g.ID].String()}}
		save := func(_ http.Header, body io.Reader) error { return d.Save(g.ID, g.Name, body) }
		_, err := b.cl.TryEach(ctx, func(addr string) error {
			return b.download(ctx, http.MethodGet, addr, b.route("backup", q), nil, save)
		})
		if err != nil {
			return fmt.Errorf("slots %s: %w", g.Slots, err)
		}
	}
	return nil
}

// download gives the answer to a request to save. It gives up if the transfer stands still.
func (b *backupJob) download(
	ctx context.Context, method, addr, route string, body []byte,
	save func(http.Header, io.Reader) error,
) error {
	ctx, progress, stop := client.UntilStalled(ctx, StallLimit)
	defer stop()
	answer, err := b.cl.Send(ctx, method, addr, route, bytes.NewReader(body))
	if err != nil {
		return cmp.Or(context.Cause(ctx), err)
	}
	defer answer.Body.Close()
	err = save(answer.Header, io.TeeReader(answer.Body, progress))
	if why, _ := url.QueryUnescape(answer.Trailer.Get(admin.ErrorTrailer)); why != "" {
		err = errors.New(why)
	}
	if err != nil {
		return client.BrokenOffError{Err: cmp.Or(context.Cause(ctx), err)}
	}
	return nil
}
