package secure

import (
	"errors"
	"strings"
	"testing"
	"time"
)

func TestAnyHostNameFitsACertificate(t *testing.T) {
	dir, long := t.TempDir(), strings.Repeat("x", 64)
	spelled := map[string]string{
		"büro-pc": "xn--bro-pc-3ya", "Büro_1.lan": "xn--bro_1-kva.lan", "工作站": "xn--2qq276am0v", "my_pc": "my_pc", "Anna's PC": "Anna's PC", long: long, "(none)": "(none)",
		"": "", "b\xfcro": "", "-ü-": "", ".": "",
	}
	var hosts []string
	for host := range spelled {
		hosts = append(hosts, host)
	}
	if err := errors.Join(GenerateCA(dir, time.Now()), Issue(dir, "büro", hosts, time.Now())); err != nil {
		t.Fatal(err)
	}
	cert, err := ReadCertificate(Files(dir, "büro").Cert)
	if err != nil {
		t.Fatal(err)
	}
	for host, want := range spelled {
		if want == "" {
			continue
		}
		if err := cert.VerifyHostname(want); err != nil || !KnownHost(want+":7400", []string{host}) {
			t.Errorf("%q is not known as %q: %v", host, want, err)
		}
	}
	if KnownHost("", []string{"b\xfcro"}) {
		t.Error("a name without a spelling matches the empty host")
	}
}
