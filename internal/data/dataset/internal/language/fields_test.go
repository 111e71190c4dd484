package language

import (
	"reflect"
	"strings"
	"testing"
)

func TestNumbersAndBooleansAreReadAsWritten(t *testing.T) {
	for _, form := range []string{
		`{"prompt": #, "completion": #}`,
		`{"text": #}`,
		`{"instruction": #, "input": #, "output": #, "history": [[#, #]]}`,
		`{"messages": [{"role": "user", "content": [{"type": "text", "text": #}]}, {"role": "assistant", "content": #}]}`,
		`{"conversations": [{"from": "human", "value": #}, {"from": "gpt", "value": #}]}`,
	} {
		for _, v := range []string{"4", "0", "-1.50", "12345678901234567890", "true", "false"} {
			want, _ := fieldKeys{}.Parse([]byte(strings.ReplaceAll(form, "#", `"`+v+`"`)))
			if got, err := (fieldKeys{}).Parse([]byte(strings.ReplaceAll(form, "#", v))); err != nil || !reflect.DeepEqual(got, want) {
				t.Errorf("%s with %s: %v, %v; want %v", form, v, got, err, want)
			}
		}
	}
}
