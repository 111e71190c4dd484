package pathscope

import "testing"

func TestRedact(t *testing.T) {
	for text, want := range map[string]string{
		"data.train=https://h/a.csv?sig=x":                "data.train=https://h/a.csv",
		"{a: http://me:p@ss@h:80/a@2, b: 'http://h/b#x'}": "{a: http://h:80/a@2, b: 'http://h/b'}",
		`"https://h/a?name=UTF-8''a,b&sig=x" # why?`:      `"https://h/a" # why?`,
		"s3://id:se/cret@bucket/a":                        "s3://bucket/a",
		"s3://bucket/a:b@c?.png":                          "s3://bucket/a:b@c?.png",
		"data.name=clothes@2":                             "data.name=clothes@2",
	} {
		if got := Redact(text); got != want {
			t.Errorf("Redact(%s) = %s, want %s", text, got, want)
		}
	}
}
