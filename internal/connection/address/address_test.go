package address

import (
	"fmt"
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/testing/tier"
)

func TestWithPort(t *testing.T) {
	for given, want := range map[string]string{
		"0.0.0.0": "0.0.0.0:7", "[::]": "[::]:7", "::": "[::]:7", "lab1": "lab1:7", "fd00::1": "[fd00::1]:7",
		":9": ":9", "[::]:9": "[::]:9", "lab1:9": "lab1:9", "": "", "7400": "7400", "[lab]": "[lab]", "http://lab": "http://lab",
	} {
		if got := WithPort(given, "7"); got != want {
			t.Errorf("%q gives %q, want %q", given, got, want)
		}
	}
}

// The test runs itself in network namespaces, with two interfaces that lead to each other.
func TestOwn(t *testing.T) {
	if os.Getenv("ADDRESS_TEST_INSIDE") != "" {
		ip, warning := Own()
		fmt.Printf("own %s %t\n", ip, warning != "")
		return
	}
	const links = "ip link add eth0 type veth peer name eth1; ip link set eth0 up; ip link set eth1 up\n"
	inside := func(script string) ([]byte, error) {
		return exec.Command("unshare", "--user", "--map-root-user", "--net", "sh", "-ec", script, os.Args[0]).CombinedOutput()
	}
	if out, err := inside("ip link"); err != nil {
		tier.Missing(t, "needs Linux with user namespaces, and ip: %v %s", err, out)
	}
	const two = links + "ip addr add 172.17.0.1/16 dev eth1; ip addr add 10.9.0.5/24 dev eth0; ip addr add 10.0.0.5/24 dev eth0\n"
	for _, c := range []struct{ name, setup, want string }{
		{"no network", "", "127.0.0.1 true"},
		{"no route", links + "ip addr add 10.0.0.5/24 dev eth0", "10.0.0.5 true"},
		{"the gateway's network", two + "ip route add default via 10.0.0.1", "10.0.0.5 false"},
		{"a source", two + "ip route add default via 10.0.0.1 src 10.9.0.5", "10.9.0.5 false"},
		{"metrics", two + "ip route add default via 172.17.0.2 metric 600; ip route add default via 10.0.0.1 metric 100", "10.0.0.5 false"},
		{"several hops", two + "ip route add default nexthop via 10.9.0.1 nexthop via 10.9.0.2", "10.9.0.5 false"},
		{"another table", two + "ip route add default via 172.17.0.2 table 7; ip route add default via 10.0.0.1 metric 9", "10.0.0.5 false"},
		{"IPv6 only", two + "ip addr add fd00::5/64 dev eth0 nodad; ip route add default via fd00::1", "fd00::5 false"},
		{"both", two + "ip addr add fd00::5/64 dev eth0 nodad; ip route add default via fd00::1; ip route add default via 10.0.0.1 metric 9999", "10.0.0.5 false"},
	} {
		if strings.Contains(c.setup, "fd00") {
			if _, err := os.Stat("/proc/net/if_inet6"); err != nil {
				continue // the kernel has no IPv6
			}
		}
		out, err := inside(c.setup + "\nADDRESS_TEST_INSIDE=1 \"$0\" -test.run=^TestOwn$")
		if err != nil || !strings.Contains(string(out), "own "+c.want+"\n") {
			t.Errorf("%s: want %s, got %v %s", c.name, c.want, err, out)
		}
	}
}
