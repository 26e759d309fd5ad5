//go:build heavy

package kvctl

import (
	"strings"
	"testing"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/kvhttp"
	"github.com/hessonite/kv/kvtest"
)

func TestTablesAreListed(t *testing.T) {
	atDesk(t, kvtest.NewGroup, 1, func(d *desk, c *kvtest.Cluster) {
		n := c.Node(0)
		d.kvctl("tables", 0, "there is no table")
		s, _ := d.payroll(n, "staff", true)
		d.hire(n, s, "red\x1b", 3)
		d.hire(n, s, "blue", 1)
		d.serve("n1", kvhttp.Admin(n, kvhttp.AdminOptions{ReadToken: deskToken}))
		d.kvctl("tables", 0, "staff 4 ", "partitioned", "staff email unique ready",
			"staff ages sum ready", `staff "red\x1b" 3`, "staff blue 1")
		d.kvctl("tables -json staff", 0, `"records":4,`, `"prefix":"kvtable/staff/r/{blue#}"`)
		d.kvctl("tables staff stuff", 4, "staff 4", "there is no table stuff")
		d.kvctl("tables a/b", 2, "no name")
	})
}

func TestRecordsAsCSV(t *testing.T) {
	atDesk(t, kvtest.NewGroup, 1, func(d *desk, c *kvtest.Cluster) {
		s := d.staff(c.Node(0), "staff", "age")
		d.must(c.Node(0).Transact(d.Context(), func(tx *kv.Tx) error {
			return s.Put(tx, person{"Smith & Sons", "007", "=1+1", -3})
		}))
		const want = "\ufeff(key),Team,ID,Email,Age\n" +
			"kvtable/staff/r/Smith%20&%20Sons#007#,Smith & Sons,'007,'=1+1,-3\n"
		d.prints("scan -csv kvtable/staff/", want)
		d.prints("scan -csv -separator ; kvtable/*/r/", strings.ReplaceAll(want, ",", ";"))
		d.kvctl("scan -csv -long kvtable/staff/r/", 0, "(key),(version),(expires),Team", ",never,")
		d.kvctl("scan -csv kvtable/stuff/r/", 0, "no record was found")
		for _, line := range []string{"scan -csv", "scan -csv kvtable/staff/i/", "scan -separator ;",
			"scan -csv -json kvtable/staff/r/"} {
			d.kvctl(line, 2, "-csv")
		}
	})
}

func TestACorrectionAsksBeforeItErasesAField(t *testing.T) {
	atDesk(t, kvtest.NewGroup, 1, func(d *desk, c *kvtest.Cluster) {
		d.hire(c.Node(0), d.staff(c.Node(0), "staff", "email"), "red", 1)
		const record = " -record kvtable/staff/r/red#0#"
		const start = ` {"Team":"red","ID":"0","Email":"a"`
		d.kvctl("set"+record+start+`,"Aeg":31}`, 1, "erases them: Age.", "misspelt? Aeg.",
			"nothing was changed")
		d.kvctl("get"+record, 0, `"Age":30`)
		d.kvctl("set -yes"+record+start+"}", 0)
		d.kvctl("set"+record+start+`,"Age":31}`, 0)
	})
}
