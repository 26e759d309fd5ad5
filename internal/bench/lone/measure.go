package lone

import (
	"context"
	"errors"
	"fmt"
	"sync"

	"github.com/hessonite/kv/internal/bench/usage"
)

// store is what the rows need of either side.
type store interface {
	open(dir string, withEmail bool) error // builds the third index if that is new
	settle()                               // waits until the work that follows a start has begun
	close() error                          // does nothing unless the store is open
	load([]person) error
	get(id int64) (person, error)
	page(tenant int64, fromName string) ([]person, error)
	filter(tenant int64, city string) ([]person, error)
	update(id int64, change func(*person)) error
	deleteTenant(tenant int64) (int, error)
	inOrder(tenant int64, index string) ([]person, error)
}

// run is one pass of one store through all rows.
type run struct {
	Config
	store   store
	results Results
}

// task is the work of a row. It adds its answers to the digest.
type task struct {
	row        string
	operations int
	do         func(*digest) error
}

func measure(ctx context.Context, c Config, s store) (Results, error) {
	r := &run{Config: c, store: s, results: Results{}}
	steps := []func(context.Context) error{r.load, r.readCold, r.update, r.readWarm, r.changeInBulk}
	for _, step := range steps {
		if err := step(ctx); err != nil {
			return nil, errors.Join(err, s.close())
		}
	}
	return r.results, s.close()
}

func (r *run) measure(ctx context.Context, t task) error {
	var answers digest
	cost, err := usage.Measure(ctx, r.Window, func() error { return t.do(&answers) })
	if err != nil {
		return fmt.Errorf("%s: %w", t.row, err)
	}
	n := float64(t.operations)
	r.results[t.row] = Result{Micros: cost.Processor.Seconds() * 1e6 / n,
		Rate: n / cost.Wall.Seconds(), answers: answers}
	return nil
}

func (r *run) restart() error {
	if err := r.store.close(); err != nil {
		return err
	}
	return r.store.open(r.Dir, false)
}

// load measures the load, the size and a start.
func (r *run) load(ctx context.Context) error {
	all := make([]person, r.Records)
	for id := range all {
		all[id] = newPerson(int64(id), 0)
	}
	if err := r.store.open(r.Dir, false); err != nil {
		return err
	}
	err := r.measure(ctx, task{"load", r.Records, func(*digest) error { return r.store.load(all) }})
	if err != nil {
		return err
	}
	if err := r.store.close(); err != nil {
		return err
	}
	bytes, err := usage.DiskBytes(r.Dir)
	if err != nil {
		return err
	}
	r.results[Disk] = Result{Bytes: float64(bytes) / float64(r.Records)}
	start := func(*digest) error { return r.store.open(r.Dir, false) }
	return r.measure(ctx, task{"start", 1, start})
}

// reads returns the tasks that read. The gets and the pages each return a tenth of the records.
func (r *run) reads() []task {
	gets := task{row: "get", operations: r.Records / 10}
	gets.do = func(d *digest) error {
		for i := range gets.operations {
			p, err := r.store.get(scattered(i, r.Records))
			if err != nil {
				return err
			}
			d.add(p)
		}
		return nil
	}

	firsts := make([]person, r.Records/10/perPage)
	for i := range firsts {
		firsts[i] = newPerson(scattered(i, r.Records), 0)
	}
	pages := task{row: "page", operations: len(firsts)}
	pages.do = func(d *digest) error {
		for _, first := range firsts {
			page, err := r.store.page(first.Tenant, first.Name)
			if err != nil {
				return err
			}
			d.add(page...)
		}
		return nil
	}

	filters := task{row: "filter", operations: 3}
	filters.do = func(d *digest) error {
		for i := range filters.operations {
			found, err := r.store.filter(int64(i+1), city(i))
			if err != nil {
				return err
			}
			d.add(found...)
		}
		return nil
	}
	return []task{gets, pages, filters}
}

func (r *run) readCold(ctx context.Context) error {
	for _, t := range r.reads() {
		if err := r.restart(); err != nil {
			return err
		}
		t.row += "-cold"
		if err := r.measure(ctx, t); err != nil {
			return err
		}
	}
	return nil
}

// readWarm measures each read from its fourth pass on. A pass through a small table is short, so
// up to five are measured.
func (r *run) readWarm(ctx context.Context) error {
	passes := min(max(1_000_000/r.Records, 1), 5)
	for _, t := range r.reads() {
		if err := t.times(3).do(new(digest)); err != nil {
			return err
		}
		if err := r.measure(ctx, t.times(passes)); err != nil {
			return err
		}
	}
	return nil
}

func (t task) times(passes int) task {
	return task{t.row, passes * t.operations, func(d *digest) error {
		for range passes {
			if err := t.do(d); err != nil {
				return err
			}
		}
		return nil
	}}
}

// update gives each update a record that is not cached, and that no earlier one has taken.
func (r *run) update(ctx context.Context) error {
	if err := r.restart(); err != nil {
		return err
	}
	r.store.settle()
	taken := 0
	for _, u := range []struct {
		row            string
		keys           bool
		writers, count int
	}{
		{"update-16", false, 16, 10_000},
		{"update-keys-16", true, 16, 10_000},
		{"update-1", false, 1, 2_000},
		{"update-keys-1", true, 1, 2_000},
	} {
		next := make([]person, min(u.count, r.Records/5))
		for i := range next {
			next[i] = newPerson(scattered(taken+i, r.Records), 1)
		}
		taken += len(next)
		write := func(*digest) error { return r.write(next, u.writers, u.keys) }
		if err := r.measure(ctx, task{u.row, len(next), write}); err != nil {
			return err
		}
	}
	return nil
}

// write raises the score of some records. With keys, they also get the index keys of next.
func (r *run) write(next []person, writers int, keys bool) error {
	var wg sync.WaitGroup
	errs := make([]error, writers)
	for w := range writers {
		wg.Go(func() {
			for i := w; i < len(next) && errs[w] == nil; i += writers {
				errs[w] = r.store.update(next[i].ID, func(p *person) {
					p.Score++
					if keys {
						p.Name = next[i].Name
						p.Created = next[i].Created
					}
				})
			}
		})
	}
	wg.Wait()
	return errors.Join(errs...)
}

// changeInBulk deletes the last tenant, and adds an index. The answers of that row are a kept and
// the deleted tenant, as each index has them. So they show whether all writes were right.
func (r *run) changeInBulk(ctx context.Context) error {
	perTenant := r.Records / tenants
	err := r.measure(ctx, task{"delete", perTenant, func(d *digest) error {
		deleted, err := r.store.deleteTenant(tenants)
		*d = digest(deleted)
		return err
	}})
	if err != nil {
		return err
	}
	if err := r.store.close(); err != nil {
		return err
	}
	start := func(*digest) error { return r.store.open(r.Dir, true) }
	if err := r.measure(ctx, task{"index", r.Records - perTenant, start}); err != nil {
		return err
	}
	result := r.results["index"]
	for _, index := range []string{"name", "created", "email"} {
		for _, tenant := range []int64{1, tenants} {
			all, err := r.store.inOrder(tenant, index)
			if err != nil {
				return err
			}
			result.answers.addWhole(all)
		}
	}
	r.results["index"] = result
	return nil
}
