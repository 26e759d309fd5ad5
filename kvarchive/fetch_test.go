//go:build heavy

package kvarchive

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/backupset"
)

func TestFetch(t *testing.T) {
	inRig(t, 1, 2, func(r *rig) {
		ctx, above := r.Context(), r.TempDir()
		dir := filepath.Join(above, "cut")
		r.pad(400, 1000)
		stop := r.run(0)
		r.work(0, 3)
		stop()
		m := r.moments()[2]
		c, err := Describe(ctx, r.store, m)
		must(r, err)
		if c.Entries != 400 || c.Changes != 4 {
			r.Errorf("%d entries and %d changes", c.Entries, c.Changes)
		}
		files, whole := c.Groups[1].Objects, r.store.objects
		flipped := slices.Clone(whole[files[0]])
		flipped[len(flipped)/2] ^= 1
		r.store.damaged = true
		for what, change := range map[string]struct {
			name    string
			content []byte
		}{
			"a flipped bit": {files[0], flipped}, "a short file": {files[1], whole[files[1]][:99]},
			"a file of another cut":     {files[2], whole[files[1]]},
			"a manifest of another cut": {m.cut.object(), whole[r.moments()[1].cut.object()]},
			"a huge manifest":           {m.cut.object(), make([]byte, maxManifest+1)},
		} {
			good := whole[change.name]
			whole[change.name] = change.content
			if err := Fetch(ctx, r.store, m, dir); !errors.Is(err, kv.ErrBadBackup) {
				r.Errorf("%s: %v, want ErrBadBackup", what, err)
			}
			whole[change.name] = good
		}
		r.store.setFault(func(_ context.Context, op, name string) error {
			return map[bool]error{true: errAway}[name == files[1]]
		})
		if err := Fetch(ctx, r.store, m, dir); !errors.Is(err, errAway) {
			r.Errorf("with a store that fails: %v", err)
		}
		if left, _ := os.ReadDir(above); len(left) > 0 {
			r.Errorf("failures have left %v", left)
		}
		r.store.setFault(nil)
		must(r, Fetch(ctx, r.store, m, dir))
		set, err := backupset.Read(ctx, dir)
		must(r, err)
		if !set.Cut || set.Groups[1].Name != "main-2" || len(set.Groups[1].Files) != 3 {
			r.Errorf("the directory has %+v", set)
		}
		if err := Fetch(ctx, r.store, m, dir); !errors.Is(err, fs.ErrExist) {
			r.Errorf("into a directory that exists: %v", err)
		}
	})
}

// timelinesFor makes a cut for each letter, one a second. Capitals are of another cluster. An "e"
// is of one that has begun empty, and a "u" upgrades "a". A dot is a second without a cut.
func timelinesFor(cuts string) map[string]*timeline {
	all := map[string]*timeline{}
	for i, name := range strings.Split(cuts, "") {
		if all[name] == nil {
			all[name] = &timeline{name: name, origin: origin{Restored: 1},
				cluster: map[bool]string{true: "other"}[name < "a"]}
		}
		if o, special := map[string]origin{"e": {}, "u": {Upgrades: "a"}}[name]; special {
			all[name].origin = o
		}
		all[name].cuts = append(all[name].cuts,
			cutName{Timeline: name, Time: time.Unix(int64(i), 0), Number: uint64(i)})
	}
	delete(all, ".")
	return all
}

func TestChoose(t *testing.T) {
	for _, test := range []struct {
		cuts string
		at   int64
		want any
	}{
		{"aabb", 1, 1}, {"aabb", 2, 2}, {"aabb", 9, 3}, {"aabb", -1, ErrNoMoment},
		{"", 1, ErrNoMoment}, {"abab", 3, ErrAmbiguous}, {"abba", 0, ErrAmbiguous},
		{"ababcc", 5, 5}, {"aaBB", 0, ErrAmbiguous},
		{"aaee", 3, ErrAmbiguous}, {"aaee", 1, 1}, {"aaeebb", 5, 5}, {"ee", 1, 1},
		{"auau", 2, 2}, {"auau", 3, 3},
	} {
		c, err := choose(timelinesFor(test.cuts), time.Unix(test.at, 0))
		if want, _ := test.want.(error); !errors.Is(err, want) ||
			err == nil && int(c.Time.Unix()) != test.want {
			t.Errorf("%q at %d: %v, %v; want %v", test.cuts, test.at, c.Time.Unix(), err, test.want)
		}
	}
}

// Production has no cut of the time in which a drill ran. But it has begun before, and lived after.
func TestDrillIsNotTakenForProduction(t *testing.T) {
	idle := timelinesFor("a.bb")
	idle["a"].marker.Until = time.Unix(9, 0)
	expired := timelinesFor("..bb..aa")
	expired["a"].name = "19700101-000000-abcd2345"
	for _, all := range []map[string]*timeline{idle, expired} {
		if c, err := choose(all, time.Unix(4, 0)); !errors.Is(err, ErrAmbiguous) {
			t.Errorf("%+v, %v", c, err)
		}
	}
	if c, err := choose(expired, time.Unix(7, 0)); err != nil || c.Timeline != "a" {
		t.Errorf("long after the drill: %+v, %v", c, err)
	}
}

func TestNoOtherTimelineStandsIn(t *testing.T) {
	expired := timelinesFor("aa....bb")
	expired["b"].name = "19700101-000002-abcd2345"
	if c, err := choose(expired, time.Unix(4, 0)); !errors.Is(err, ErrNoMoment) {
		t.Errorf("for an expired moment of the second timeline: %+v, %v", c, err)
	}
	for cuts, want := range map[string]error{"aaeeff": ErrAmbiguous, "..eeff": nil} {
		all := timelinesFor(cuts)
		all["f"].origin = origin{Follows: "e", Root: all["e"].origin.rootOf("e")}
		if c, err := choose(all, time.Unix(5, 0)); !errors.Is(err, want) {
			t.Errorf("%s, after a forced failover of an empty cluster: %+v, %v", cuts, c, err)
		}
	}
}

// The clock of the second cut was ahead, or that of the third behind.
func TestLatestCutDependsOnNoClock(t *testing.T) {
	all := timelinesFor("aaa")
	for i, number := range []uint64{1, 3, 2} {
		all["a"].cuts[i].Number = number
	}
	for at, want := range map[time.Time]uint64{time.Now().Add(time.Hour): 3, time.Unix(9, 0): 2} {
		if c, err := choose(all, at); err != nil || c.Number != want {
			t.Errorf("at %v: cut %d, %v; want %d", at, c.Number, err, want)
		}
	}
}

func TestParseTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		want := time.Date(2027, 1, 31, 14, 5, 0, 0, time.UTC)
		pass(time.Until(want.Add(48 * time.Hour)))
		for text, valid := range map[string]bool{
			"2027-01-31T14:05Z": true, "2027-01-31 14:05:00 UTC": true,
			"2027-01-31 15:05 +01:00":  true,
			"2027-01-31T14:05:00.000Z": true, "2027-01-31T15:05+0100": true,
			"2027-01-31 15:05:00+01": true, "2027-01-31 14:05:00 +0000 UTC": true,
			"2027-01-31 15:05:00 +0100 CET": true, "2d ago": true, "47h60m ago": true,
			"2027-01-31 14:05": false, "2027-01-31": false, "2027-01-31 15:05 CET": false,
			"-5m ago": false, "5 ago": false, "": false,
		} {
			if got, err := ParseTime(text); valid != (err == nil) || valid && !got.Equal(want) {
				t.Errorf("%q: %v, %v", text, got, err)
			}
		}
	})
}

// brokenDownloads ends the download of each file with an error, or lets it stand still.
type brokenDownloads struct {
	Store
	err error
}

func (s brokenDownloads) Get(ctx context.Context, name string) (io.ReadCloser, error) {
	if strings.HasPrefix(name, cutsFolder) {
		return s.Store.Get(ctx, name)
	}
	r, w := io.Pipe()
	if context.AfterFunc(ctx, func() { w.CloseWithError(ctx.Err()) }); s.err != nil {
		w.CloseWithError(s.err)
	}
	return r, nil
}

func TestBrokenDownloadIsNoDamage(t *testing.T) {
	inRig(t, 1, 1, func(r *rig) {
		stop := r.run(0)
		r.work(0, 1)
		stop()
		for want, cause := range map[string]error{"broken off": io.ErrUnexpectedEOF, "stood still": nil} {
			err := Verify(r.Context(), brokenDownloads{r.store, cause}, r.moments()[0])
			if err == nil || errors.Is(err, kv.ErrBadBackup) ||
				!strings.Contains(err.Error(), want) {
				r.Errorf("%v, want %q", err, want)
			}
		}
	})
}

// goldenManifest is format 1. Later releases must read it, under goldenName.
const (
	goldenName     = "cuts/20270131-140500-abcd2345/20270131-140510.123_2_7-wxyz2345-3.json"
	goldenManifest = `{"format":1,"timeline":"20270131-140500-abcd2345",` +
		`"time":"2027-01-31T14:05:10.123Z","number":2,"attempt":"7-wxyz2345-3","cluster":"shop",` +
		`"began":"2027-01-31T14:05:10.12Z","groups":[{"id":"` + goldenGroup + `","name":"main",` +
		`"slots":"0-16383","version":"` + goldenGroup + `-1-9","first":"6-stuv2345-1",` +
		`"last":"7-wxyz2345-3","files":2,"full_bytes":100,"bytes":150}]}`
	goldenGroup = "000102030405060708090a0b0c0d0e0f"
	goldenFile  = "data/20270131-140500-abcd2345/" + goldenGroup + "_7-wxyz2345-3_6-stuv2345-1"
)

func TestFormat1(t *testing.T) {
	m, err := decodeManifest([]byte(goldenManifest))
	must(t, err)
	f, ok := parseLinkedFile(m.Timeline, Object{Name: goldenFile})
	text, _ := json.Marshal(m)
	if m.object() != goldenName || string(text) != goldenManifest || !ok ||
		f.attempt != m.Chains[0].Last || f.previous != m.Chains[0].First {
		t.Errorf("%s: %s; %+v", m.object(), text, f)
	}
	for from, to := range map[string]string{`"format":1`: `"format":3`, `"files":2`: `"files":1001`,
		`"timeline":"`: `"timeline":"../`, `"groups":[`: `"groups":[{},`, `150}]}`: `150}]}x`} {
		_, err := decodeManifest([]byte(strings.Replace(goldenManifest, from, to, 1)))
		if !errors.Is(err, kv.ErrBadBackup) {
			t.Errorf("with %s: %v, want ErrBadBackup", to, err)
		}
	}
}

// goldenManifest2 is format 2. Later releases must read it, and find its last file.
const (
	goldenManifest2 = `{"format":2,"timeline":"20270131-140500-abcd2345",` +
		`"time":"2027-01-31T14:05:10.123Z","number":2,"attempt":"7-wxyz2345-3","cluster":"shop",` +
		`"began":"2027-01-31T14:05:10.12Z","groups":[{"id":"` + goldenGroup + `","name":"main",` +
		`"slots":"0-16383","version":"` + goldenGroup + `-1-9","runs":[{"group":"` + goldenGroup +
		`","from":"6-stuv2345-1","kind":"full","files":1,"version":"` + goldenGroup + `-1-4",` +
		`"records":3,"stored":100,"plain":200,"sum":"` + goldenGroup +
		`"},{"group":"` + goldenGroup +
		`","from":"7-wxyz2345-1","kind":"step","files":2,"version":"` + goldenGroup + `-1-9",` +
		`"records":5,"stored":50,"plain":90,"sum":"` + goldenGroup + `"}],"excess":true}],` +
		`"restored":5,"follows":"a","upgrades":"b","before":"2027-01-31T14:05:00Z",` +
		`"stretch":{"number":1,"time":"2027-01-31T14:05:00Z"},"key":"age-1",` +
		`"placement":{"copies":3,"spread":true,"floor":7},` +
		`"seal":"7990e5a4bcb7f19ff9b4ecf56426604b"}`
	goldenFile2 = "data/20270131-140500-abcd2345/" + goldenGroup + "_7-wxyz2345-000000002_step"
)

func TestFormat2(t *testing.T) {
	m, err := decodeManifest([]byte(goldenManifest2))
	must(t, err)
	text, _ := seal(m)
	files := slices.Collect(m.Chains[0].Runs[1].all())
	if f, ok := parseFile(m.Timeline, goldenFile2); !ok || f != files[1] ||
		string(text) != goldenManifest2 {
		t.Errorf("%s; %+v", text, files)
	}
	for i := range text {
		text[i] ^= 1
		if _, err := decodeManifest(text); !errors.Is(err, kv.ErrBadBackup) {
			t.Fatalf("with a flipped bit in byte %d: %v", i, err)
		}
		text[i] ^= 1
	}
}

func FuzzParseTime(f *testing.F) {
	f.Add("2027-01-31 15:05:00 +0100 CET")
	f.Fuzz(func(t *testing.T, text string) {
		if at, err := ParseTime(text); err != nil &&
			(!at.IsZero() || !errors.Is(err, kv.ErrInvalid)) {
			t.Fatal(at, err)
		}
	})
}

func FuzzManifest(f *testing.F) {
	f.Add(goldenManifest2)
	f.Add(goldenManifest)
	f.Add(`{"timeline":"a","manifest":` + goldenManifest + `}`)
	f.Fuzz(func(t *testing.T, text string) {
		if s, _ := decodeState([]byte(text)); s.Timeline != "" && !validPart(s.Timeline) {
			t.Fatalf("the timeline %q is no folder", s.Timeline)
		}
		m, err := decodeManifest([]byte(text))
		if err != nil {
			return
		}
		if !validName(m.object()) || !validPart(m.Timeline) {
			t.Fatalf("%q leads out of the archive", m.object())
		}
		encoded, err := seal(m)
		must(t, err)
		again, err := decodeManifest(encoded)
		if err != nil || !reflect.DeepEqual(again.Chains, m.Chains) {
			t.Fatalf("%s does not come back: %v", encoded, err)
		}
	})
}

func FuzzNames(f *testing.F) {
	f.Add(goldenName)
	f.Add(goldenFile)
	f.Add(goldenFile2)
	f.Fuzz(func(t *testing.T, name string) {
		if c, ok := parseCutName(name); ok && (!validPart(c.Timeline) || c.object() != name) {
			t.Fatalf("%q is taken for %+v", name, c)
		}
		if f, ok := parseFile("20270131-140500-abcd2345", name); ok && !validName(name) {
			t.Fatalf("%q is taken for %+v", name, f)
		}
		file, ok := parseLinkedFile("20270131-140500-abcd2345", Object{Name: name})
		if ok && (!validName(name) || file.previous == file.attempt) {
			t.Fatalf("%q is taken for %+v", name, file)
		}
	})
}
