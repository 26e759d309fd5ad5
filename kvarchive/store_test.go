//go:build heavy

package kvarchive

import (
	"bytes"
	"context"
	"errors"
	"io"
	"io/fs"
	"iter"
	"maps"
	"path"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"
)

var errAway = errors.New("the store is away")

// fault runs before a call of a store. op is "put", "stored", "get", "list" or "delete". "stored"
// comes after a Put has taken effect.
type fault func(ctx context.Context, op, name string) error

// memoryStore fails the test as soon as it has a manifest without all its files.
type memoryStore struct {
	t *testing.T

	mu      sync.Mutex
	objects map[string][]byte
	fault   fault
	space   int  // 0: no limit
	damaged bool // by the test, so that nothing is checked

	needs  map[string][]string  // the files of each manifest that it has
	harmed map[string]bool      // objects that the test has changed or removed
	listed map[string]time.Time // from when on a list shows an object
	lag    time.Duration        // of the lists, for new objects
}

func newStore(t *testing.T) *memoryStore {
	return &memoryStore{t: t, objects: map[string][]byte{}, needs: map[string][]string{},
		harmed: map[string]bool{}, listed: map[string]time.Time{}}
}

func (s *memoryStore) locked(f func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	f()
}

func (s *memoryStore) setFault(f fault) { s.locked(func() { s.fault = f }) }

func (s *memoryStore) enter(ctx context.Context, op, name string) error {
	var f fault
	if s.locked(func() { f = s.fault }); f == nil || ctx.Err() != nil {
		return ctx.Err()
	}
	return f(ctx, op, name)
}

func (s *memoryStore) Put(ctx context.Context, name string, r io.Reader) error {
	if err := s.enter(ctx, "put", name); err != nil {
		return err
	}
	content, err := io.ReadAll(r)
	if err != nil {
		return err
	}
	s.locked(func() {
		if old, ok := s.objects[name]; ok && !bytes.Equal(old, content) && !s.harmed[name] &&
			path.Base(name) != "last.json" {
			s.t.Errorf("%s is overwritten", name)
		}
		if s.space > 0 && s.used()+len(content) > s.space {
			err = errors.New("the store is full")
			return
		}
		if _, again := s.objects[name]; !again {
			s.listed[name] = time.Now().Add(s.lag)
		}
		s.objects[name] = content
		if _, isCut := parseCutName(name); isCut {
			s.noteCut(name)
		}
	})
	if err != nil {
		return err
	}
	return s.enter(context.WithoutCancel(ctx), "stored", name)
}

func (s *memoryStore) used() (n int) {
	for _, content := range s.objects {
		n += len(content)
	}
	return n
}

func (s *memoryStore) Get(ctx context.Context, name string) (r io.ReadCloser, err error) {
	if err := s.enter(ctx, "get", name); err != nil {
		return nil, err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if content, ok := s.objects[name]; ok {
		return io.NopCloser(bytes.NewReader(content)), nil
	}
	return nil, fs.ErrNotExist
}

func (s *memoryStore) List(ctx context.Context, prefix string) iter.Seq2[Object, error] {
	return func(yield func(Object, error) bool) {
		var all map[string][]byte
		s.locked(func() {
			all = maps.Clone(s.objects)
			maps.DeleteFunc(all, func(name string, _ []byte) bool {
				return s.listed[name].After(time.Now())
			})
		})
		if err := s.enter(ctx, "list", prefix); err != nil {
			yield(Object{}, err)
			return
		}
		for name, content := range all {
			if strings.HasPrefix(name, prefix) && !yield(Object{name, int64(len(content))}, nil) {
				return
			}
		}
	}
}

func (s *memoryStore) Delete(ctx context.Context, name string) error {
	if err := s.enter(ctx, "delete", name); err != nil {
		return err
	}
	s.locked(func() {
		delete(s.objects, name)
		delete(s.needs, name)
		if cut := s.neededBy(name); cut != "" && !s.damaged {
			s.t.Errorf("%s is deleted, and %s needs it", name, cut)
		}
	})
	return nil
}

// noteCut checks that the store has the files of a new manifest.
func (s *memoryStore) noteCut(name string) {
	if s.damaged {
		return
	}
	m, err := decodeManifest(s.objects[name])
	if err != nil {
		s.t.Errorf("%s: %v", name, err)
	}
	s.needs[name] = nil
	for _, c := range m.Chains {
		for _, r := range c.Runs {
			for f := range r.all() {
				file := f.object(m.Timeline)
				if _, ok := s.objects[file]; !ok && !s.harmed[file] {
					s.t.Errorf("%s lacks %s", name, file)
				}
				s.needs[name] = append(s.needs[name], file)
			}
		}
	}
}

// neededBy returns a manifest that needs a file, or "".
func (s *memoryStore) neededBy(file string) string {
	for cut, files := range s.needs {
		if slices.Contains(files, file) {
			return cut
		}
	}
	return ""
}

// harm flips a bit of an object, at so many thousandths of its length. If that is negative, it
// removes the object.
func (s *memoryStore) harm(name string, at int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	content, ok := s.objects[name]
	s.harmed[name] = true
	delete(s.needs, name)
	if delete(s.objects, name); ok && at >= 0 {
		s.objects[name] = slices.Clone(content)
		s.objects[name][len(content)*at/1000] ^= 1
	}
}

// sound returns a store with the objects that s has now, and without its faults.
func (s *memoryStore) sound() *memoryStore {
	out := newStore(s.t)
	s.locked(func() { out.objects = maps.Clone(s.objects) })
	return out
}

func (s *memoryStore) size() (n int) {
	s.locked(func() { n = s.used() })
	return n
}

// names returns the sorted names that contain a text.
func (s *memoryStore) names(part string) (names []string) {
	s.locked(func() { names = slices.Sorted(maps.Keys(s.objects)) })
	return slices.DeleteFunc(names, func(name string) bool { return !strings.Contains(name, part) })
}

// garbage returns the files that no cut needs.
func (s *memoryStore) garbage() []string {
	return slices.DeleteFunc(s.files(), func(name string) (needed bool) {
		s.locked(func() { needed = s.neededBy(name) != "" })
		return needed
	})
}

// files returns the sorted names of the checkpoint files, and cuts those of the manifests.
func (s *memoryStore) files() []string { return s.names(dataFolder) }

func (s *memoryStore) cuts() []string {
	return slices.DeleteFunc(s.names(cutsFolder),
		func(name string) bool { return path.Base(name) == "last.json" })
}
