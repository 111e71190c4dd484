package disk

import (
	"slices"
	"strings"
	"testing"

	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

func TestUpstream(t *testing.T) {
	parse := func(text string) (members []*pb.Member) { // "a" accepts connections, and "a@1" is behind NAT 1
		for _, word := range strings.Fields(text) {
			id, origin, _ := strings.Cut(word, "@")
			members = append(members, &pb.Member{WorkerId: id, Origin: origin})
		}
		return members
	}
	for _, c := range []struct{ members, newcomers, want string }{
		{"a b c d e", "", "a: b:a c:ba d:cba e:dcb"},
		{"a b", "c d", "a: b:a c:ba d:cba"},
		{"a@1 b@2 c@3", "", "a: b: c:"},
		{"a@1 b@1 c@2 d@2", "", "a: b:a c: d:c"},
		{"a@1 b c@2 d", "", "a: b:a c:b d:cba"},
		{"a b c@1 d@2 e@3 f@4", "", "a: b:a c:ba d:ba e:a f:"},
	} {
		a := &pb.Assignment{Members: parse(c.members), Newcomers: parse(c.newcomers)}
		var got []string
		for _, m := range slices.Concat(a.Members, a.Newcomers) {
			text := m.WorkerId + ":"
			for _, before := range upstream(a, m.WorkerId) {
				text += before.WorkerId
			}
			got = append(got, text)
		}
		if strings.Join(got, " ") != c.want {
			t.Errorf("%s, and then %s: got %s, want %s", c.members, c.newcomers, got, c.want)
		}
		if others := upstream(a, "stranger"); len(others) > 0 {
			t.Errorf("a worker that is not listed follows %v", others)
		}
	}
}
