package secure

import (
	"strings"
	"testing"
)

func TestExposure(t *testing.T) {
	for _, c := range []struct {
		conf         Config
		listen, want string
	}{
		{Config{}, "127.0.0.1:7400", "every user of this machine"},
		{Config{Insecure: true}, "localhost:7400", "every user of this machine"},
		{Config{Insecure: true}, ":7400", "everybody who can connect to :7400"},
		{Config{}, ":7400", ""},
		{Files("certs", "c1"), "127.0.0.1:7400", ""},
	} {
		if got := Exposure(c.conf, c.listen); !strings.Contains(got, c.want) || (got == "") != (c.want == "") {
			t.Errorf("%+v on %s: %q, want %q", c.conf, c.listen, got, c.want)
		}
	}
}
