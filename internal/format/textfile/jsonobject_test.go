package textfile

import (
	"bytes"
	"encoding/json"
	"reflect"
	"testing"
	"unicode/utf8"
)

func FuzzMembersEqualUnmarshal(f *testing.F) {
	for _, seed := range []string{`{}`, ` { "a" : 1 , "b":"x,}\"y" } `, `{"\u00e9:":{"c":[1,{"d":"]"}]},"":null,"a":1,"a":[]}`, `{"\\":"\\","é":true}`} {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, object []byte) {
		var want map[string]json.RawMessage
		if !utf8.Valid(object) || json.Unmarshal(object, &want) != nil || want == nil {
			return
		}
		got := map[string]json.RawMessage{}
		for name, value := range members(object) {
			got[string(name)] = bytes.Clone(value)
		}
		if !reflect.DeepEqual(got, want) {
			t.Errorf("%s has the members %s, want %s", object, got, want)
		}
	})
}
