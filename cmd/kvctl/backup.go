package main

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
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/admin"
	"github.com/hessonite/kv/internal/backupset"
	"github.com/hessonite/kv/internal/disk"
)

const (
	backupTries = 3
	backupStall = 5 * time.Minute // without a byte; then a transfer is given up
	maxChain    = 32              // files of a group; then comes a full backup
)

func backupCommand() command {
	return command{
		name: "backup", args: "BACKUP", min: 1, max: 1, online: true, files: true,
		summary: "back up all groups into a new directory",
		about: `Clients go on meanwhile. Each group is saved as it was at one moment. BACKUP
appears only when it is complete, checked and flushed to the disk.

With -since, only changes are fetched where that is possible. The earlier files
are linked or copied into BACKUP, so any backup can be deleted at any time.`,
		examples: "kvctl backup monday\nkvctl backup -since monday tuesday",
		setup: func(f *flag.FlagSet) action {
			var b backupJob
			f.StringVar(&b.since, "since", "", "build on the earlier backup in `DIR`")
			f.BoolVar(&b.stale, "stale", false, "accept replicas that have lost their primary")
			return b.run
		},
	}
}

type backupJob struct {
	since string
	stale bool

	cl      *client
	earlier backupset.Set
}

func (b *backupJob) run(ctx context.Context, c *console, args []string) (err error) {
	target := filepath.Clean(args[0])
	if pathExists(target) {
		return fmt.Errorf("%s exists, and a backup overwrites nothing; name a new directory",
			target)
	}
	if b.cl, err = c.connect(); err != nil {
		return err
	}
	if b.since != "" {
		if b.earlier, err = backupset.Read(ctx, b.since); err != nil {
			return fmt.Errorf("-since: %w", err)
		}
	}
	for try := 1; ; try++ {
		s, err := b.write(ctx, target)
		switch {
		case err == nil:
			printParagraphs(c.out, append(describeBackup(s), target+" is complete."))
			return nil
		case !errors.Is(err, errGroupsChanged) || try == backupTries:
			return fmt.Errorf("no backup was made: %w", err)
		}
		c.complain(err.Error() + "; starting again")
	}
}

var errGroupsChanged = errors.New("the groups have changed meanwhile")

// write makes the backup under a hidden name, and then renames it.
func (b *backupJob) write(ctx context.Context, target string) (s backupset.Set, err error) {
	above := filepath.Dir(target)
	dir, err := os.MkdirTemp(above, ".kvctl-partial-")
	if err != nil {
		return s, err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	if s, err = b.fetchAll(ctx, dir); err != nil {
		return s, err
	}
	text, err := s.Encode()
	if err == nil {
		err = disk.Replace(disk.OS{}, filepath.Join(dir, backupset.ManifestName), text)
	}
	if err == nil {
		err = os.Rename(dir, target)
	}
	if err != nil {
		return s, err
	}
	if err = (disk.OS{}).Sync(above); err != nil {
		dir = target
	}
	return s, err
}

func (b *backupJob) route(name string, q url.Values) string {
	if b.stale {
		q.Set("stale", "")
	}
	return name + "?" + q.Encode()
}

func (b *backupJob) fetchAll(ctx context.Context, dir string) (backupset.Set, error) {
	s := backupset.Set{Format: backupset.Format, Made: time.Now().UTC(), Stale: b.stale}
	var groups []admin.Group
	if _, err := b.cl.getAny(ctx, b.route("groups", url.Values{}), &groups); err != nil {
		return s, err
	}
	if len(groups) == 0 {
		return s, errors.New("the cluster has no groups")
	}
	for _, g := range groups {
		files, err := b.fetchGroup(ctx, dir, g)
		if err != nil {
			return s, fmt.Errorf("slots %s: %w", g.Slots, err)
		}
		s.Slots, s.Groups = s.Slots.Union(g.Slots), append(s.Groups, backupset.Chain{Name: g.Name, Files: files})
	}
	if err := s.Arrange(); err != nil {
		return s, fmt.Errorf("%w: %w", errGroupsChanged, err)
	}
	return s, nil
}

func (b *backupJob) fetchGroup(
	ctx context.Context, dir string, g admin.Group,
) (files []backupset.File, err error) {
	var since cluster.Version
	for _, old := range b.earlier.Groups {
		last := old.Last()
		if last.History.Group == g.ID && last.Slots.Equal(g.Slots) && len(old.Files) < maxChain {
			files, since = slices.Clone(old.Files), last.Version()
		}
	}
	route := b.route("backup", url.Values{"group": {g.ID.String()}, "since": {since.String()}})
	name := func(i int) string { return fmt.Sprintf("%s.%d.backup", g.ID, i) }
	var f backupset.File
	_, err = b.cl.first(ctx, func(addr string) (err error) {
		f, err = b.download(ctx, addr, route, filepath.Join(dir, name(len(files))))
		return err
	})
	if err != nil || f.Summary.Since == 0 {
		return []backupset.File{f}, err
	}
	for i := range files {
		files[i].Name = name(i)
		if err := linkOrCopy(files[i].Path, filepath.Join(dir, name(i))); err != nil {
			return nil, err
		}
	}
	return append(files, f), nil
}

// download checks a file while it arrives.
func (b *backupJob) download(
	ctx context.Context, addr, route, path string,
) (f backupset.File, _ error) {
	ctx, progress, stop := untilStalled(ctx, backupStall)
	defer stop()
	answer, err := b.cl.send(ctx, http.MethodGet, addr, route, nil)
	if err != nil {
		return f, cmp.Or(context.Cause(ctx), err)
	}
	defer answer.Body.Close()
	err = writeFlushed(path, func(w io.Writer) (err error) {
		f, err = backupset.Scan(path, io.TeeReader(answer.Body, io.MultiWriter(w, progress)))
		return err
	})
	if why, _ := url.QueryUnescape(answer.Trailer.Get(admin.ErrorTrailer)); why != "" {
		err = errors.New(why)
	}
	return f, cmp.Or(context.Cause(ctx), err)
}

// untilStalled returns a context that ends when nothing is written to progress for a while.
func untilStalled(
	ctx context.Context, d time.Duration,
) (_ context.Context, progress io.Writer, stop func()) {
	ctx, cancel := context.WithCancelCause(ctx)
	t := time.AfterFunc(d, func() { cancel(fmt.Errorf("the transfer has stood still for %v", d)) })
	return ctx, stallTimer{t, d}, func() { t.Stop(); cancel(nil) }
}

type stallTimer struct {
	*time.Timer
	d time.Duration
}

func (t stallTimer) Write(b []byte) (int, error) {
	t.Reset(t.d)
	return len(b), nil
}

func writeFlushed(path string, fill func(io.Writer) error) error {
	out, err := disk.OS{}.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_TRUNC)
	if err != nil {
		return err
	}
	if err = fill(out); err == nil {
		err = out.Sync()
	}
	return errors.Join(err, out.Close())
}

func linkOrCopy(from, to string) error {
	from, err := filepath.EvalSymlinks(from)
	if err != nil || os.Link(from, to) == nil {
		return err
	}
	in, err := os.Open(from)
	if err != nil {
		return err
	}
	defer in.Close()
	return writeFlushed(to, func(w io.Writer) error {
		_, err := io.Copy(w, in)
		return err
	})
}
