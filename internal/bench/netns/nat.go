package netns

import (
	"context"
	"fmt"
	"strings"
)

// masquerade is the nftables ruleset of a NAT router. It allows outgoing connections through Interface, and lets only
// their replies back in.
const masquerade = `table ip nat {
	chain out { type nat hook postrouting priority srcnat; oifname "` + Interface + `" masquerade; }
	chain through { type filter hook forward priority filter; iifname "` + Interface + `" ct state != established drop; }
}`

// BehindNAT turns a host into the NAT router of a new private network, and returns the only machine in that network.
// Every such machine has the address 192.168.1.2, so addresses collide as they do between homes and offices. BehindNAT
// needs the nft command (Debian: nftables).
func (n *Network) BehindNAT(ctx context.Context, router Host) (Host, error) {
	const gateway, inside = "192.168.1.1", "lan0"
	h := Host{Namespace: router.Namespace + "-private", Address: "192.168.1.2"}
	if err := n.add(h, Interface, "type", "veth", "peer", "name", inside, "netns", router.Namespace); err != nil {
		return h, err
	}
	for _, args := range [][]string{
		{"-n", router.Namespace, "addr", "add", gateway + "/24", "dev", inside},
		{"-n", router.Namespace, "link", "set", inside, "up"},
		{"-n", h.Namespace, "route", "add", "default", "via", gateway, "congctl", "cubic"},
	} {
		if err := ip(args...); err != nil {
			return h, err
		}
	}
	cmd := router.Command(ctx, "sh", "-c", "echo 1 >/proc/sys/net/ipv4/ip_forward && nft -f -")
	cmd.Stdin = strings.NewReader(masquerade)
	if out, err := cmd.CombinedOutput(); err != nil {
		return h, fmt.Errorf("cannot set up NAT in the network namespace %s: %w: %s", router.Namespace, err, strings.TrimSpace(string(out)))
	}
	return h, nil
}
