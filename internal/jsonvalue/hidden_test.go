package jsonvalue

import (
	"encoding/json"
	"reflect"
	"runtime/debug"
	"strings"
	"sync"
	"testing"
)

type (
	login struct {
		Name string
		Hash string `json:"-"`
	}
	// defaulted has a JSON method that knows nothing of the hidden field within it.
	defaulted struct{ Login login }
	// packedHash stores its hidden field itself.
	packedHash struct {
		Hash string `json:"-"`
	}
	exempt struct {
		Name          string
		Mutex         sync.Mutex  `json:"-"`
		Lock          *sync.Mutex `json:"-"`
		Done          chan int    `json:"-"`
		Call          func()      `json:"-"`
		Marker        struct{}    `json:"-"`
		XXX_sizecache int32       `json:"-"`
		Derived       int         `json:"-" kv:"-"`
		cache         int         `kv:"-"`
	}
)

func (d *defaulted) UnmarshalJSON(data []byte) error {
	type plain defaulted
	return json.Unmarshal(data, (*plain)(d))
}

func (p packedHash) MarshalJSON() ([]byte, error)     { return json.Marshal(p.Hash) }
func (p *packedHash) UnmarshalJSON(data []byte) error { return json.Unmarshal(data, &p.Hash) }

func marshalError(v any) error {
	p := reflect.New(reflect.TypeOf(v))
	p.Elem().Set(reflect.ValueOf(v))
	_, _, err := new(Types).Marshal(p.Interface())
	return err
}

// linked stands for a type whose JSON methods leave out the way back to its parent.
type linked struct {
	Parent   *linked
	Children []*linked
	Value    any
}

func TestTheSearchForHiddenFieldsEndsAtACycle(t *testing.T) {
	root := new(linked)
	root.Children = []*linked{{Parent: root}, {Parent: root}}
	v := reflect.ValueOf(root)
	if err := new(Types).CheckHidden(v, v); err != nil {
		t.Error(err)
	}
}

func TestHiddenFields(t *testing.T) {
	set := login{"ann", "x"}
	for name, c := range map[string]struct {
		value            any
		refusesT, losesV bool
	}{
		"set":            {set, true, true},
		"empty":          {login{Name: "ann"}, true, false},
		"embedded":       {struct{ login }{set}, true, true},
		"nested":         {map[string][]*login{"a": {nil, &set}}, true, true},
		"in an any":      {struct{ V any }{[]any{set}}, false, true},
		"below a method": {defaulted{set}, false, true},
		"self-stored":    {[]packedHash{{"x"}}, false, false},
		"held and coded": {struct{ V any }{packedHash{"x"}}, false, false},
		"exempt": {&exempt{Lock: new(sync.Mutex), Done: make(chan int), Call: func() {},
			XXX_sizecache: 1, Derived: 1, cache: 1}, false, false},
	} {
		if err := CheckTags(reflect.TypeOf(c.value)); (err != nil) != c.refusesT {
			t.Errorf("%s: CheckTags returns %v", name, err)
		}
		err := marshalError(c.value)
		if (err != nil) != c.losesV || (c.losesV && !strings.Contains(err.Error(), `kv:"-"`)) {
			t.Errorf("%s: Marshal returns %v", name, err)
		}
	}
}

func TestOnlyAValueOfAForeignTypeIsRefused(t *testing.T) {
	defer func(real func() *debug.BuildInfo) { buildInfo = real }(buildInfo)
	buildInfo = func() *debug.BuildInfo {
		return &debug.BuildInfo{Main: debug.Module{Path: "example.com/shop"}}
	}
	type record = struct{ Login login }
	if err := CheckTags(reflect.TypeFor[record]()); err != nil {
		t.Error(err)
	}
	if err := marshalError(record{login{Name: "ann"}}); err != nil {
		t.Error(err)
	}
	err := marshalError(record{login{"ann", "x"}})
	if err == nil || !strings.Contains(err.Error(), foreignAdvice) {
		t.Errorf("got %v, want an error with advice that needs no tag", err)
	}
}

func TestWhichPackagesAreOfTheMainModule(t *testing.T) {
	build := &debug.BuildInfo{
		Main: debug.Module{Path: "example.com/shop"},
		Deps: []*debug.Module{{Path: "example.com"}, {Path: "example.com/shop/sdk"}},
	}
	for pkg, want := range map[string]bool{
		"main": true, "example.com/shop": true, "example.com/shop_test": true,
		"example.com/shop/model": true, "example.com/shop/sdks": true,
		"example.com/shop/sdk": false, "example.com/shop/sdk/v": false,
		"example.com/shopping": false, "time": false,
	} {
		if got := isOfMain(build, pkg); got != want {
			t.Errorf("%s: got %t", pkg, got)
		}
	}
	if isOfMain(new(debug.BuildInfo), "example.com/shop") {
		t.Error("a build without a module owns a library")
	}
}
