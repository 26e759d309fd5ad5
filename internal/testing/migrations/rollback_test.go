//go:build heavy

package migrations

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/admin"
	"github.com/hessonite/kv/internal/table/deploy"
	"github.com/hessonite/kv/kvqueue"
	"github.com/hessonite/kv/kvtable"
)

func TestARepeatableCopyCatchesUpWithARollback(t *testing.T) {
	alone(t, func(s *shop) {
		second := plain().withCopy(kvtable.Repeatable())
		s.deploy(second)
		s.deploy(plain())
		s.isDone(second, true)
		s.says(s.logged(), "[WARN]", "does not name a migration", "If this is a rollback, do nothing")
		s.says(s.status(), "migration_held", "is done, and a program that does not name it runs")
		s.save(client{ID: "ann", Street: "Ash"}, client{ID: "cy", Street: "Fir"})
		s.isDone(second, false)
		s.says(s.status(), "State:waiting WaitsFor:program", "If this is a rollback, do nothing")

		s.refuses(s.start(requiring("copy").withClear()), "has written since",
			"deploy a release that declares the migration", "kvctl migration forget clients copy")
		s.deploy(second)
		s.isDone(second, true)
		s.deploy(requiring("copy").withClear())
		s.holds(addresses, "[{ann Ash 0} {bob Oak 0} {cy Fir 0}]")
		s.holds(s.running.Table, "[{ann  0} {bob  0} {cy  0}]")
		s.hasMarkers(0)
	})
}

func TestABonusWaitsForADecision(t *testing.T) {
	for verb, want := range map[admin.MigrationVerb]string{
		admin.AcceptMigration: "[{ann Ash 10} {bob Oak 10} {cy Yew 10}]",
		admin.RepeatMigration: "[{ann Ash 20} {bob Oak 10} {cy Yew 10}]",
	} {
		alone(t, func(s *shop) {
			bonus := plain().withBonus()
			s.deploy(bonus)
			s.deploy(plain())
			s.save(client{"ann", "Ash", 10}, client{ID: "cy", Street: "Fir"})
			s.save(client{ID: "cy", Street: "Yew"}) // it stays due
			next := plain().withBonus().with("next", func(*kv.Tx, client) error { return nil })
			s.deploy(next)
			time.Sleep(time.Hour)
			s.holds(next.Table, "[{ann Ash 10} {bob Oak 10} {cy Yew 10}]")
			s.isDone(bonus, false)
			s.isDone(next, false)
			s.says(s.status(), "State:waiting WaitsFor:decision", "Undecided:1", "migration_outdated",
				"1 record", "Waiting is safe", "kvctl migration repeat clients bonus",
				"kvctl migration accept clients bonus")
			s.says(s.logged(), "waits for a decision", `example="kvtable/clients/r/ann#"`)

			must(s, s.kvctl(verb, "bonus"))
			s.holds(next.Table, want)
			s.isDone(bonus, true)
			s.isDone(next, true)
			s.hasMarkers(0)
		})
	}
}

func TestADecisionIsNoLongerNeededOnceItsRecordHasGone(t *testing.T) {
	alone(t, func(s *shop) {
		bonus := plain().withBonus()
		s.deploy(bonus)
		s.deploy(plain())
		s.save(client{"ann", "Ash", 10})
		s.deploy(bonus)
		s.save(client{"ann", "Fir", 10}) // a writer with the name carries the marker over
		s.isDone(bonus, false)
		must(s, s.write(func(tx *kv.Tx) error { return bonus.Delete(tx, kvtable.K("ann")) }))
		s.isDone(bonus, true)
		time.Sleep(2 * deploy.LookEvery)
		s.says(s.status(), "State:done")
	})
}

// Each function writes, and only a write that differs from the store needs a person.
func TestADryRunAsksOnlyIfAWriteDiffers(t *testing.T) {
	mails := kvqueue.New[string]("mails", kvqueue.Options{})
	set := func(tx *kv.Tx, c client) error {
		tx.Set([]byte("street/"+c.ID), []byte(c.Street))
		return nil
	}
	for name, c := range map[string]struct {
		f    func(release, *kv.Tx, client) error
		asks bool
	}{
		"the same record": {f: func(r release, tx *kv.Tx, c client) error { return r.Put(tx, c) }},
		"the same key":    {f: func(_ release, tx *kv.Tx, c client) error { return set(tx, c) }},
		"there and back": {f: func(_ release, tx *kv.Tx, c client) error {
			tx.Delete([]byte("street/" + c.ID))
			tx.Delete([]byte("nothing"))
			return set(tx, c)
		}},
		"a counter": {asks: true, f: func(_ release, tx *kv.Tx, _ client) error {
			tx.Add([]byte("count"), 1)
			return nil
		}},
		"a job": {asks: true, f: func(_ release, tx *kv.Tx, c client) error {
			return mails.Put(tx, c.ID)
		}},
	} {
		t.Run(name, func(t *testing.T) {
			alone(t, func(s *shop) {
				r := plain()
				r = r.with("m", func(tx *kv.Tx, v client) error { return c.f(r, tx, v) })
				s.deploy(r)
				s.deploy(plain())
				s.save(client{"ann", "Elm", 5})
				before := s.otherKeys()
				s.deploy(r)
				s.isDone(r, !c.asks)
				if after := s.otherKeys(); after != before {
					s.Errorf("a dry run has changed\n%s\nto\n%s", before, after)
				}
			})
		})
	}
}

// otherKeys returns all entries outside the tables.
func (s *shop) otherKeys() (text string) {
	for it, err := range s.n.Reader(s.Context()).Scan(nil) {
		must(s, err)
		if string(it.Key[:min(len(it.Key), 8)]) != "kvtable/" {
			text += fmt.Sprintf("%s=%s\n", it.Key, it.Value)
		}
	}
	return text
}

// The batch has a due record, a changed one, and another due one, which all use the same keys.
func TestADryRunLeavesNothingForTheRestOfItsBatch(t *testing.T) {
	alone(t, func(s *shop) {
		type invoice struct {
			Number int64
			Client string
		}
		invoices := kvtable.New("invoices", func(i invoice) kvtable.Key { return kvtable.K(i.Number) })
		numbers := kvtable.NewSequence("invoice-numbers", invoices)
		must(s, invoices.Prepare(s.Context(), s.n))
		r := plain().with("bill", func(tx *kv.Tx, c client) error {
			tx.Add([]byte("bills"), 1)
			number, err := numbers.Next(tx, kvtable.Key{})
			if err != nil {
				return err
			}
			return invoices.Insert(tx, invoice{number, c.ID})
		})
		s.deploy(r)
		s.deploy(plain())
		s.save(client{ID: "al"}, client{ID: "ann"}, client{ID: "art"})
		s.deploy(r)
		all, err := kv.Collect(invoices.All(s.n.Reader(s.Context()), kvtable.Query{}))
		must(s, err)
		s.says(fmt.Sprint(all), "[{1 ann} {2 bob} {3 al} {4 art}]")
		s.says(s.otherKeys(), "bills=4\n")
	})
}

func TestThePassClearsTheMarkersThatItMeets(t *testing.T) {
	alone(t, func(s *shop) {
		s.save(client{ID: "dan"}, client{ID: "eve"})
		bonus := plain().withSlowBonus()
		s.deploy(bonus)
		s.deploy(plain())
		s.holds(bonus.Table, "[{ann Elm 10} {bob Oak 0} {dan  0} {eve  0}]")
		// One is behind the position, two are ahead of it, and one is beyond the range.
		s.save(client{ID: "al"}, client{ID: "cy"}, client{"dan", "Fir", 0}, client{ID: "zoe"})
		s.hasMarkers(4)
		s.deploy(bonus)
		time.Sleep(time.Minute)
		s.isDone(bonus, true)
		s.holds(bonus.Table,
			"[{al  10} {ann Elm 10} {bob Oak 10} {cy  10} {dan Fir 10} {eve  10} {zoe  10}]")
	})
}

func TestWritesThatChangeNoValueMarkNothing(t *testing.T) {
	alone(t, func(s *shop) {
		bonus := plain().withBonus()
		s.deploy(bonus)
		old := plain()
		old.Index("street", func(c client) kvtable.Key { return kvtable.K(c.Street) })
		s.deploy(old)
		s.save(client{"ann", "Elm", 10})
		aborted := errors.New("aborted")
		s.fails(s.write(func(tx *kv.Tx) error {
			return errors.Join(old.Put(tx, client{ID: "cy"}), aborted)
		}), "aborted")
		must(s, s.write(func(tx *kv.Tx) error { return old.Delete(tx, kvtable.K("bob")) }))
		s.isDone(bonus, true)

		s.save(client{ID: "cy"}, client{ID: "dan"})
		s.isDone(bonus, false)
		must(s, s.write(func(tx *kv.Tx) error { return old.Delete(tx, kvtable.K("cy")) }))
		_, err := old.DeleteAll(s.Context(), s.n, kvtable.Query{Prefix: kvtable.K("dan")})
		must(s, err)
		s.hasMarkers(0)
		s.isDone(bonus, true)
		s.deploy(requiring("bonus"))
	})
}

func TestEachKindOfWriteMarks(t *testing.T) {
	for name, write := range map[string]func(*shop) error{
		"without Prepare": func(s *shop) error { return s.saveAs(plain(), client{ID: "ann"}) },
		"Load": func(s *shop) error {
			_, err := plain().Load(s.Context(), s.n, func(yield func(client, error) bool) {
				_ = yield(client{ID: "cy"}, nil) && yield(client{ID: "dan"}, nil)
			})
			return err
		},
		"a migration's function": func(s *shop) error { return s.start(plain().withBonus()) },
		"a detached child": func(s *shop) error {
			streets, old := kvtable.New("streets", clientID), plain()
			kvtable.ReferAll(old.Table, "street", streets, func(c client) []kvtable.Key {
				if c.Street != "Ash" {
					return nil
				}
				return []kvtable.Key{kvtable.K(c.Street)}
			}, func(c *client, _ kvtable.Key) { c.Street = "" })
			must(s, s.saveAs(release{Table: streets}, client{ID: "Ash"}))
			s.save(client{ID: "ann", Street: "Ash"})
			must(s, streets.Prepare(s.Context(), s.n))
			s.deploy(old)
			s.hasMarkers(0)
			return s.write(func(tx *kv.Tx) error { return streets.Delete(tx, kvtable.K("Ash")) })
		},
	} {
		t.Run(name, func(t *testing.T) {
			alone(t, func(s *shop) {
				second := plain().withCopy()
				s.deploy(second)
				must(s, write(s))
				s.isDone(second, false)
			})
		})
	}
}

func TestARunningServiceCatchesUpWithATool(t *testing.T) {
	for _, o := range []options{{}, {Partitioned: true}} {
		alone(t, func(s *shop) {
			declare := func() release { return release{Table: kvtable.New("parts", clientID, o)} }
			bonus := declare().withBonus()
			s.deploy(bonus)
			var many []client
			for i := range 300 { // more than a batch
				many = append(many, client{ID: fmt.Sprint(i)})
			}
			must(s, s.saveAs(declare(), many...))
			s.isDone(bonus, false)
			time.Sleep(deploy.LookEvery + time.Second)
			s.isDone(bonus, true)
			for c, err := range bonus.All(s.n.Reader(s.Context()), kvtable.Query{}) {
				if must(s, err); c.Credit != 10 {
					s.Fatalf("a record is %v", c)
				}
			}
		})
	}
}

func TestTheMarkerOfAnExpiredRecordGoes(t *testing.T) {
	alone(t, func(s *shop) {
		ends := time.Now().Add(time.Minute)
		declare := func() release {
			o := options{Expires: func(client) time.Time { return ends }}
			return release{Table: kvtable.New("tokens", clientID, o)}
		}
		bonus := declare().withBonus()
		s.deploy(bonus)
		s.deploy(declare())
		s.save(client{ID: "cy"})
		s.isDone(bonus, false)
		time.Sleep(3 * time.Minute)
		s.isDone(bonus, true)
	})
}

// overtakenAdvice is what a copy's decision says once the streets may have been cleared.
var overtakenAdvice = []string{"Waiting is safe", "a repeat can erase data", "It is safer",
	"kvctl migration accept clients copy", "kvctl scan -keys " + layout.Markers("copy") + "`",
	"Only if", "kvctl migration repeat clients copy"}

// A release has cleared the streets that the copy would read. The one that follows the rollback may
// not know that.
func TestRepeatableAsksOnceALaterMigrationHasBegun(t *testing.T) {
	for _, declaresClear := range []bool{true, false} {
		alone(t, func(s *shop) {
			both := plain().withCopy(kvtable.Repeatable()).withClear()
			s.deploy(both)
			s.deploy(plain())
			s.save(client{ID: "ann", Credit: 5}, client{ID: "bob", Street: "Yew"})
			if declaresClear {
				s.deploy(both)
			} else {
				s.deploy(plain().withCopy(kvtable.Repeatable()))
			}
			s.holds(addresses, "[{ann Elm 0} {bob Oak 0}]")
			s.says(s.status(), "Name:copy State:waiting WaitsFor:decision")
			s.says(s.status(), overtakenAdvice...)
			s.says(s.logged(), overtakenAdvice...)

			must(s, s.saveAs(release{Table: addresses}, client{ID: "bob", Street: "Yew"}))
			must(s, s.kvctl(admin.AcceptMigration, "copy"))
			s.deploy(both)
			s.isDone(both, true)
			s.holds(addresses, "[{ann Elm 0} {bob Yew 0}]")
			s.holds(both.Table, "[{ann  5} {bob  0}]")
		})
	}
}

// The release with Requires has stored a street only in the new table.
func TestRepeatableAsksAfterAFenceWasLifted(t *testing.T) {
	alone(t, func(s *shop) {
		second := plain().withCopy(kvtable.Repeatable())
		s.deploy(second)
		s.deploy(requiring("copy"))
		must(s, s.saveAs(release{Table: addresses}, client{ID: "ann", Street: "Ash"}))
		s.deploy(second)
		must(s, s.kvctl(admin.UnfenceMigration, "copy"))
		s.deploy(plain())
		s.save(client{"ann", "Elm", 5})
		s.deploy(second)
		s.says(s.status(), overtakenAdvice...)
		must(s, s.kvctl(admin.AcceptMigration, "copy"))
		s.isDone(second, true)
		s.holds(addresses, "[{ann Ash 0} {bob Oak 0}]")
	})
}

func TestAMigrationThatIsOnlyAllowedWaitsForItsDeclaration(t *testing.T) {
	alone(t, func(s *shop) {
		bonus := plain().withSlowBonus()
		s.deploy(bonus)
		s.deploy(allowing("bonus"))
		time.Sleep(time.Minute)
		s.says(s.status(), "WaitsFor:declaration", "waits for a program that declares it")
		s.deploy(bonus)
		time.Sleep(time.Minute)
		s.isDone(bonus, true)
		s.holds(bonus.Table, "[{ann Elm 10} {bob Oak 10}]")
	})
}

func TestACatchUpThatFailsNamesItsRecord(t *testing.T) {
	alone(t, func(s *shop) {
		r := plain().with("m", func(_ *kv.Tx, c client) error {
			if c.Street == "" {
				return errors.New("no street")
			}
			return nil
		})
		s.deploy(r)
		s.deploy(plain())
		s.save(client{"ann", "Ash", 0}, client{ID: "cy"})
		s.deploy(r)
		s.says(s.status(), "State:failing", "migration_fails", "at a record")
		s.hasMarkers(1)
		s.save(client{ID: "cy", Street: "Fir"})
		time.Sleep(time.Minute)
		s.isDone(r, true)
	})
}

// The function cannot get a record twice, and has written something when it finds that out.
func TestADryRunThatFailsAsksForADecision(t *testing.T) {
	alone(t, func(s *shop) {
		r := plain().with("m", func(tx *kv.Tx, c client) error {
			tx.Add([]byte("calls"), 1)
			return addresses.Insert(tx, c)
		})
		s.deploy(r)
		s.deploy(plain())
		s.save(client{"ann", "Ash", 0}, client{"cy", "Fir", 0})
		s.deploy(r)
		s.says(s.status(), "WaitsFor:decision", "Undecided:1", "kvctl migration accept")
		must(s, s.kvctl(admin.AcceptMigration, "m"))
		s.isDone(r, true)
		s.holds(addresses, "[{ann Elm 0} {bob Oak 0} {cy Fir 0}]")
		s.says(s.otherKeys(), "calls=3\n")
	})
}

// The name of a migration that is done was deleted from the source.
func TestEachRemedyForADeletedName(t *testing.T) {
	for _, remedy := range []func(*shop){
		func(s *shop) { s.deploy(allowing("bonus")) },
		func(s *shop) { must(s, s.kvctl(admin.ForgetMigration, "bonus")) },
	} {
		alone(t, func(s *shop) {
			s.deploy(plain().withBonus())
			s.deploy(plain())
			time.Sleep(deploy.LookEvery)
			s.says(s.status(), "put its name into Options.Allows", "kvctl migration forget")
			remedy(s)
			time.Sleep(deploy.LookEvery) // until then, the roster has the node's last declaration too
			s.save(client{ID: "cy"})
			s.hasMarkers(0)
			s.says(s.status(), "[]\n")
			s.deploy(requiring("bonus"))
		})
	}
}

func TestForgetEndsTheMarkersForGood(t *testing.T) {
	alone(t, func(s *shop) {
		bonus := plain().withBonus()
		s.deploy(bonus)
		s.fails(s.kvctl(admin.ForgetMigration, "bonus"), "a program that declares", "deploy a release")
		s.fails(s.kvctl(admin.ForgetMigration, "typo"), `no migration "typo"`, `["bonus"]`)
		s.deploy(plain())
		s.save(client{ID: "cy"}, client{ID: "ann"})
		s.refuses(s.start(requiring("bonus")), "kvctl migration forget clients bonus")
		must(s, s.kvctl(admin.ForgetMigration, "bonus"))
		s.hasMarkers(0)
		s.deploy(requiring("bonus"))
		s.deploy(plain())
		s.deploy(bonus)
		s.isDone(bonus, true)
		s.holds(bonus.Table, "[{ann  0} {bob Oak 10} {cy  0}]")
	})
}

func TestAMigrationThatIsForgottenHalfWayIsNeverDone(t *testing.T) {
	alone(t, func(s *shop) {
		bonus := plain().withSlowBonus()
		s.deploy(bonus)
		s.deploy(plain())
		time.Sleep(deploy.LookEvery)
		must(s, s.kvctl(admin.ForgetMigration, "bonus"))
		s.deploy(bonus)
		time.Sleep(time.Minute)
		s.isDone(bonus, false)
		s.says(s.logged(), "forgotten before it was done")
		s.refuses(s.start(requiring("bonus")), "forgotten before it was done", "under a new name",
			"skip the records that are migrated already", "only if")
		s.deploy(plain()) // the second remedy
		s.holds(bonus.Table, "[{ann Elm 10} {bob Oak 0}]")

		renamed := plain()
		s.deploy(renamed.with("bonus-2", func(tx *kv.Tx, c client) error {
			if c.Credit > 0 {
				return nil
			}
			return renamed.payBonus(tx, c)
		}))
		s.deploy(requiring("bonus-2"))
		s.holds(bonus.Table, "[{ann Elm 10} {bob Oak 10}]")
	})
}

func TestAWriteOfALaterPartIsMarkedDuringTheStart(t *testing.T) {
	alone(t, func(s *shop) {
		second := plain().withCopy()
		s.deploy(second)
		old := plain()
		must(s, startTogether(s, old, kv.PartFunc(func(context.Context, *kv.Node) error {
			return s.saveAs(old, client{ID: "cy"})
		})))
		s.isDone(second, false)
	})
}
