package kvarchive

import (
	"context"
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"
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

func TestChoose(t *testing.T) {
	// Each letter is a cut of that timeline, one a second. Capitals are of another cluster.
	for _, test := range []struct {
		cuts string
		at   int64
		want any
	}{
		{"aabb", 1, 1}, {"aabb", 2, 2}, {"aabb", 9, 3}, {"aabb", -1, ErrNoMoment},
		{"", 1, ErrNoMoment}, {"abab", 3, ErrAmbiguous}, {"abba", 0, ErrAmbiguous},
		{"ababcc", 5, 5}, {"aaBB", 0, ErrAmbiguous},
	} {
		var all []Moment
		for i, name := range strings.Split(test.cuts, "") {
			all = append(all, Moment{Time: time.Unix(int64(i), 0), Timeline: name,
				Cluster: map[bool]string{true: "other"}[name < "a"]})
		}
		m, err := choose(all, time.Unix(test.at, 0))
		if want, _ := test.want.(error); !errors.Is(err, want) ||
			err == nil && int(m.Time.Unix()) != test.want {
			t.Errorf("%q at %d: %v, %v; want %v", test.cuts, test.at, m.Time.Unix(), err, test.want)
		}
	}
}

// The clock of the second cut was ahead, or that of the third behind.
func TestLatestCutDependsOnNoClock(t *testing.T) {
	var all []Moment
	for i, number := range []uint64{1, 3, 2} {
		all = append(all,
			Moment{Time: time.Unix(int64(i), 0), Timeline: "a", cut: cutName{Number: number}})
	}
	for at, want := range map[time.Time]uint64{time.Now().Add(time.Hour): 3, time.Unix(9, 0): 2} {
		if m, err := choose(all, at); err != nil || m.cut.Number != want {
			t.Errorf("at %v: cut %d, %v; want %d", at, m.cut.Number, err, want)
		}
	}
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
	f, ok := parseFile(m.Timeline, Object{Name: goldenFile})
	text, _ := json.Marshal(m)
	if m.object() != goldenName || string(text) != goldenManifest || !ok ||
		f.attempt != m.Chains[0].Last || f.previous != m.Chains[0].First {
		t.Errorf("%s: %s; %+v", m.object(), text, f)
	}
	for from, to := range map[string]string{`"format":1`: `"format":2`, `"files":2`: `"files":1001`,
		`"timeline":"`: `"timeline":"../`, `"groups":[`: `"groups":[{},`, `150}]}`: `150}]}x`} {
		_, err := decodeManifest([]byte(strings.Replace(goldenManifest, from, to, 1)))
		if !errors.Is(err, kv.ErrBadBackup) {
			t.Errorf("with %s: %v, want ErrBadBackup", to, err)
		}
	}
}

func FuzzManifest(f *testing.F) {
	f.Add(goldenManifest)
	f.Add(`{"timeline":"a","manifest":` + goldenManifest + `}`)
	f.Fuzz(func(t *testing.T, text string) {
		if s, _, err := decodeState([]byte(text)); err == nil && !validPart(s.Timeline) {
			t.Fatalf("the timeline %q is no folder", s.Timeline)
		}
		m, err := decodeManifest([]byte(text))
		if err != nil {
			return
		}
		if !validName(m.object()) || !validPart(m.Timeline) {
			t.Fatalf("%q leads out of the archive", m.object())
		}
		encoded, err := json.Marshal(m)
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
	f.Fuzz(func(t *testing.T, name string) {
		if c, ok := parseCutName(name); ok && (!validPart(c.Timeline) || c.object() != name) {
			t.Fatalf("%q is taken for %+v", name, c)
		}
		file, ok := parseFile("20270131-140500-abcd2345", Object{Name: name})
		if ok && (!validName(name) || file.previous == file.attempt) {
			t.Fatalf("%q is taken for %+v", name, file)
		}
	})
}
