//go:build heavy

package txnsim

import (
	"fmt"
	"math/rand/v2"
	"strconv"

	kv "github.com/hessonite/kv"
)

const (
	bankPrefix = "bank/"
	bankSum    = 1000
)

// bank moves money. An account opens with its first money, and closes with its last.
type bank struct{ accounts []string }

func newBank(r *rand.Rand) *bank {
	b := &bank{}
	for range 5 + r.IntN(3) {
		b.accounts = append(b.accounts, fmt.Sprint(bankPrefix, r.Uint32()))
	}
	return b
}

func (b *bank) keys() []string { return b.accounts }

func (b *bank) prepare(tx *kv.Tx) {
	for _, key := range b.accounts[:4] {
		tx.Add([]byte(key), bankSum/4)
	}
}

func (b *bank) step(c *client) {
	if c.r.IntN(3) > 0 {
		c.transact(func(tx *kv.Tx) error { return b.transfer(c, tx) })
		return
	}
	c.view(bankPrefix, func(what string, tx *kv.ReadTx) error { return b.audit(c, what, tx) })
}

// transfer moves some or all of an account's money. Some runs check the sum before or afterwards.
func (b *bank) transfer(c *client, tx *kv.Tx) error {
	audit := c.r.IntN(4)
	if audit == 0 {
		if err := b.audit(c, "Transact", &tx.ReadTx); err != nil {
			return err
		}
	}
	keys, money := c.some(b.accounts, 2), map[string]int{}
	read := keys[:1+c.r.IntN(2)]
	err := c.get(&tx.ReadTx, read, func(key, value string) { money[key], _ = strconv.Atoi(value) })
	if err != nil {
		return err
	}
	from, to := keys[0], keys[1]
	amount := pick(c.r, money[from], money[from]/2, money[from]/3)
	setMoney(tx, from, money[from]-amount)
	if len(read) == 2 {
		setMoney(tx, to, money[to]+amount)
	} else {
		tx.Add([]byte(to), int64(amount)) // shows if it happens twice
	}
	if audit == 1 {
		return b.audit(c, "Transact, after its writes,", &tx.ReadTx)
	}
	return nil
}

func setMoney(tx *kv.Tx, key string, money int) {
	if money == 0 {
		tx.Delete([]byte(key))
	} else {
		tx.Set([]byte(key), []byte(strconv.Itoa(money)))
	}
}

func (b *bank) audit(c *client, what string, tx *kv.ReadTx) (err error) {
	all := map[string]string{}
	if c.r.IntN(3) > 0 {
		all, err = c.scan(tx, bankPrefix, c.r.IntN(3) == 0)
	} else {
		err = c.get(tx, b.accounts, func(key, value string) { all[key] = value })
	}
	sum := 0
	for _, value := range all {
		money, _ := strconv.Atoi(value)
		sum += money
	}
	if err == nil && sum != bankSum {
		c.w.fail("%s on %s finds a sum of %d: %v", what, c.p.id, sum, all)
	}
	return err
}

func (b *bank) finish(c *client) error {
	return c.p.ReadTransact(c.ctx, func(tx *kv.ReadTx) error {
		return b.audit(c, "the last read", tx)
	})
}
