package format

import (
	"reflect"
	"testing"
)

func TestRankAndMarkersSurviveEncoding(t *testing.T) {
	l := Layout{Prefix: Root + "users/"}
	markers := Markers{}.With(Marker{"fill", true}).With(Marker{"copy", false})
	age := Listings{{Number: 2, Keys: []string{"!b42#"}}}
	for want, r := range map[string]Record{
		"1 0 $ {}":                            {},
		"1 0 $0 #0 $ {}":                      {HasRank: true},
		"1 0 $0 ~copy +fill $ {}":             {Markers: markers},
		"1 0 $0 #3 ~copy +fill $2 !b42# $ {}": {Rank: 3, HasRank: true, Markers: markers, Indexed: age},
	} {
		r.Data = []byte("{}")
		value := l.Encode(&r)
		if string(value) != want {
			t.Errorf("got %q, want %q", value, want)
		}
		var back Record
		if err := l.DecodeInto(&back, value); err != nil || !reflect.DeepEqual(back, r) {
			t.Errorf("%q decodes to %+v, %v", value, back, err)
		}
	}
	for _, word := range []string{"", "#", "#-1", "+", "~a/b", "?a"} {
		if err := l.DecodeInto(new(Record), []byte("1 0 $0 "+word+" $ {}")); err == nil {
			t.Errorf("the word %q was accepted", word)
		}
	}
}
