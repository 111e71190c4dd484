package clustercmd

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/lockstep-ml/lockstep/internal/transport/secure"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// revoked is the outcome of `cluster revoke NAME`.
type revoked struct {
	name     string
	tokenIDs []string // tokenIDs lists the tokens that were revoked along with the certificates.
	// These fields describe the cluster after the revocation.
	tokens  []*pb.Token
	members []*pb.Identity
	now     time.Time
}

// describe returns a summary of what was revoked and of what the administrator should do next.
func (r revoked) describe() []string {
	lines := []string{"Revoked the certificates of " + r.name + "."}
	var valid []string // valid collects the ids of the worker tokens that can still be used.
	var replace, inSettings bool
	for _, t := range r.tokens {
		worker := t.Role == secure.Worker.String()
		switch {
		case slices.Contains(r.tokenIDs, t.Id):
			lines = append(lines, r.describeToken(t))
			replace, inSettings = replace || worker, inSettings || t.Expires == nil
		case worker && viewOfToken(t, r.now).State == "valid":
			valid = append(valid, t.Id)
		}
	}
	if replace {
		lines = append(lines, "New workers, and containers that lose their data directory, need another token. Create one with",
			"`lockstep token create`, put it into their token file or Kubernetes Secret, and keep it from "+r.name+".")
	}
	if inSettings {
		lines = append(lines, "For one that does not expire, run `lockstep token create --authority DIR` with the cluster's authority,",
			"give it to the coordinators as --token too, and restart them one by one.")
	}
	known := slices.ContainsFunc(r.members, func(m *pb.Identity) bool { return m.Name == r.name })
	if !known && len(r.tokenIDs) == 0 {
		lines = append(lines, "`lockstep cluster members` does not list "+r.name+": unless its certificate is from `lockstep certs`, check the spelling.")
	}
	if len(valid) > 0 {
		lines = append(lines, fmt.Sprintf("These tokens still admit workers: %s. If %s may have one, run `lockstep token revoke ID`.", abridge(valid), r.name))
	}
	return lines
}

// describeToken returns a message about a revoked token. It lists the members that joined with the token, because they
// keep their access.
func (r revoked) describeToken(t *pb.Token) string {
	line := fmt.Sprintf("Revoked token %s for the user %s.", t.Id, t.User)
	if t.User == "" {
		line = fmt.Sprintf("Revoked token %s for workers.", t.Id)
	}
	var stay []string
	for _, m := range r.members {
		if m.TokenId == t.Id && m.Name != r.name && viewOfMember(m, r.now).State == "valid" {
			stay = append(stay, m.Name)
		}
	}
	if len(stay) > 0 {
		line += " Those who have joined with it stay: " + abridge(stay) + "."
	}
	return line
}

// abridge joins the first few names with commas, and adds how many more there are.
func abridge(names []string) string {
	const shown = 8
	if len(names) <= shown {
		return strings.Join(names, ", ")
	}
	return fmt.Sprintf("%s and %d more", strings.Join(names[:shown], ", "), len(names)-shown)
}
