package backup

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"time"

	"github.com/hessonite/kv/internal/backupset"
	"github.com/hessonite/kv/internal/kvctl/console"
	"github.com/hessonite/kv/kvarchive"
)

// Choice has the flags that choose a cut of an archive, the key for it or for a backup, and that
// of a data directory.
type Choice struct {
	At, Timeline, KeyFile string
	DirKeys               console.DirKeys

	time, Cut time.Time // that of -at, and that of the cut which was read
	Encrypted bool      // the backup that was read is encrypted
	cipher    kvarchive.Cipher
}

// Define adds the flags to f. atUsage is the help of -at.
func (ch *Choice) Define(f *flag.FlagSet, atUsage string) {
	ch.DefineSource(f, atUsage)
	ch.DirKeys.Define(f)
}

// DefineSource is Define for a command that uses no data directory.
func (ch *Choice) DefineSource(f *flag.FlagSet, atUsage string) {
	f.StringVar(&ch.At, "at", "", atUsage)
	f.StringVar(&ch.Timeline, "timeline", "", "look only in the archive's timeline `NAME`")
	f.StringVar(&ch.KeyFile, "decrypt", "", privateKeyUsage)
}

// load parses -at, and reads the key of -decrypt.
func (ch *Choice) load() (err error) {
	ch.time, err = kvarchive.ParseTime(cmp.Or(ch.At, "latest"))
	if err != nil {
		return console.Usagef("-at: %v", err)
	}
	ch.cipher, err = privateKeys(ch.KeyFile)
	return err
}

// find returns the cut of a timeline that -at chooses, and what it holds.
func (ch *Choice) find(
	ctx context.Context, store kvarchive.Store, timeline string,
) (kvarchive.Moment, kvarchive.Content, error) {
	m, err := kvarchive.Find(ctx, store, ch.time, timeline)
	if errors.Is(err, kvarchive.ErrAmbiguous) {
		err = fmt.Errorf("%w; give -timeline, as `kvctl moments` shows it", err)
	}
	if err != nil {
		return m, kvarchive.Content{}, err
	}
	m = m.WithCipher(ch.cipher)
	content, err := kvarchive.Describe(ctx, store, m)
	return m, content, err
}

func describeCut(m kvarchive.Moment, content kvarchive.Content) []string {
	text := fmt.Sprintf("The cut is of %s, in timeline %s.", m.Time.Format(momentLayout),
		m.Timeline)
	if m.Until.Sub(m.Time) > time.Second {
		text += fmt.Sprintf(" Nothing had changed by %s.", m.Until.UTC().Format(momentLayout))
	}
	if content.Entries >= 0 {
		text += fmt.Sprintf(" Its full files have %d keys. %d writes and deletions follow.",
			content.Entries, content.Changes)
	}
	return []string{text}
}

// ReadBackup checks every byte of a backup, or of the chosen cut of an archive.
func (ch *Choice) ReadBackup(
	ctx context.Context, c *console.Console, args []string,
) (backupset.Set, error) {
	switch {
	case isBucket(args[0]) && c.Buckets == nil:
		return backupset.Set{}, errNoBuckets
	case ch.At == "" && (ch.Timeline != "" || isArchive(args[0])):
		return backupset.Set{}, console.Usagef("for an archive, give -at TIME or -at latest")
	case ch.At != "" && len(args) > 1:
		return backupset.Set{}, console.Usagef("-at needs one directory")
	}
	if err := ch.load(); err != nil {
		return backupset.Set{}, err
	}
	if ch.At != "" {
		return ch.readMoment(ctx, c, args[0])
	}
	s, err := backupset.ReadWith(ctx, ch.cipher, args...)
	if err != nil {
		return s, err
	}
	if s.Sealed {
		return s, errNeedsKey
	}
	ch.Encrypted = s.Key != ""
	return s, nil
}

// staleAfter is how much older than the time of -at a cut may be before kvctl asks.
const staleAfter = 15 * time.Minute

// readMoment checks every byte of the chosen cut. The files stay where they are.
func (ch *Choice) readMoment(
	ctx context.Context, c *console.Console, dir string,
) (backupset.Set, error) {
	store, err := openArchive(c, dir)
	if err != nil {
		return backupset.Set{}, err
	}
	m, content, err := ch.find(ctx, store, ch.Timeline)
	if err != nil {
		return backupset.Set{}, err
	}
	ch.Cut = m.Time
	ch.Encrypted = content.Encrypted
	console.PrintParagraphs(c.Errs, describeCut(m, content))
	if content.Encrypted && ch.cipher == nil {
		return backupset.Set{}, errNeedsKey
	}
	gap := ch.time.Sub(m.Until)
	if gap > staleAfter && ch.time.Before(time.Now()) {
		err := c.Confirm(ctx, fmt.Sprintf("The archive has nothing of the %v before the time that "+
			"you gave. What was written in them is missing.", gap.Round(time.Second)))
		if err != nil {
			return backupset.Set{}, err
		}
	}
	return scanCut(ctx, c, store, content)
}

// scanCut reads all files of a cut, and describes them as a backup.
func scanCut(
	ctx context.Context, c *console.Console, store kvarchive.Store, content kvarchive.Content,
) (backupset.Set, error) {
	ctx, closeFiles := context.WithCancel(ctx)
	defer closeFiles()
	s := backupset.Set{Format: backupset.PlainFormat, Made: content.Began, Cut: true,
		Slots: content.Slots, Placement: content.Placement}
	reading := c.Progress("Read of this group", 0)
	for i, files := range content.Open(ctx, store, c.Progress("Checked", content.Bytes)) {
		g := content.Groups[i]
		chain := backupset.Chain{Name: g.Name, Source: func(ctx context.Context) []io.Reader {
			return content.Open(ctx, store, reading)[i]
		}}
		for j, r := range files {
			f, err := backupset.Scan(g.Objects[j], r)
			if errors.Is(err, kvarchive.ErrKey) {
				return s, kvarchive.ErrKey
			}
			if err != nil {
				return s, fmt.Errorf("%s: %w", g.Objects[j], err)
			}
			chain.Files = append(chain.Files, f)
		}
		if chain.Last().Version() != g.Version {
			return s, fmt.Errorf("%s belongs to another backup", g.Objects[len(files)-1])
		}
		s.Groups = append(s.Groups, chain)
	}
	return s, s.Arrange()
}
