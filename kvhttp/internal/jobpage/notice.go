package jobpage

import (
	"net/http"
	"strconv"
	"strings"

	"github.com/hessonite/kv/internal/rawqueue"
	"github.com/hessonite/kv/kvhttp/internal/words"
)

// notice says what an action has done. Tone is a class of the style.
type notice struct{ Tone, Text string }

// toldCookie names the last orders whose notices a browser has got, so that neither a reload nor
// the button Back looks as if an action had happened again. toldBytes holds about 20 of them.
const toldCookie, toldBytes = "hessonite-jobs-told", 512

// takeNotice words what act has put into a query, once. No other text of a query gets into it.
func takeNotice(w http.ResponseWriter, r *http.Request) *notice {
	query := r.URL.Query()
	what, order := actions[query.Get("did")], query.Get("order")
	done, err := strconv.ParseUint(query.Get("done"), 10, 16)
	if what.outcome == "" || err != nil || !rawqueue.IsName(order) {
		return nil
	}
	told := ""
	if c, err := r.Cookie(toldCookie); err == nil {
		told = c.Value
	}
	if strings.Contains(told, order+"/") {
		return nil
	}
	told = order + "/" + told
	http.SetCookie(w, &http.Cookie{Name: toldCookie, Value: told[:min(len(told), toldBytes)],
		HttpOnly: true, SameSite: http.SameSiteLaxMode})

	n := &notice{"ok", words.Count(int(done), "job") + " " + what.outcome + "."}
	if done > 0 && what.sequel != "" {
		n.Text += " " + what.sequel
	}
	if of, _ := strconv.ParseUint(query.Get("of"), 10, 16); of > done {
		n.Tone = "watch"
		n.Text += " " + words.Count(int(of-done), "job") + " left alone, because of a change " +
			"since the page was shown: another state, or another error."
	}
	return n
}
