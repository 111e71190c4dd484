package coordinator

import (
	"cmp"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"

	"github.com/lockstep-ml/lockstep/internal/transport/secure"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// The .proto files and the reference say of every method whether it is for users, and the roles agree with them.
func TestEveryMethodHasAnAudience(t *testing.T) {
	documented, methods := documentedAudiences(t), 0
	protoregistry.GlobalFiles.RangeFilesByPackage("lockstep.v1", func(file protoreflect.FileDescriptor) bool {
		marked := markedAudiences(t, file.Path())
		for i := range file.Services().Len() {
			s := file.Services().Get(i)
			for k := range s.Methods().Len() {
				method := s.Methods().Get(k).Name()
				service, name := string(s.Name()), string(s.Name()+"."+method)
				want := "users"
				full := "/" + string(s.FullName()) + "/" + string(method)
				if rpcPolicies[full].role == secure.Machine && full != pb.Admission_Join_FullMethodName { // which needs no certificate
					want = "internal"
				}

				if got := cmp.Or(marked[name], marked[service]); got != want || marked[service] == "" {
					t.Errorf("%s: %s has the audience %q, but by its role %q; end the comment of every service with \"Audience: ….\"", file.Path(), name, got, want)
				}
				if got := cmp.Or(documented[name], documented[service]); got != want {
					t.Errorf("docs/reference/api.md: %s has the audience %q, but by its role %q", name, got, want)
				}
				methods++
			}
		}
		return true
	})
	if methods == 0 {
		t.Error("found no methods")
	}
}

// markedAudiences returns the audiences in a .proto file, by Service and Service.Method.
func markedAudiences(t *testing.T, file string) map[string]string {
	text, err := os.ReadFile(filepath.Join("../../proto", file))
	if err != nil {
		t.Fatal(err)
	}
	marked, service := map[string]string{}, ""
	for _, m := range regexp.MustCompile(`// Audience: (\w+)\.\s+(service|rpc) (\w+)`).FindAllStringSubmatch(string(text), -1) {
		if m[2] == "service" {
			service = m[3]
			marked[service] = m[1]
		} else {
			marked[service+"."+m[3]] = m[1]
		}
	}
	return marked
}

// documentedAudiences returns those of the two tables in the reference.
func documentedAudiences(t *testing.T) map[string]string {
	text, err := os.ReadFile("../../docs/reference/api.md")
	if err != nil {
		t.Fatal(err)
	}
	documented, audience := map[string]string{}, ""
	for line := range strings.Lines(string(text)) {
		cell, _, _ := strings.Cut(strings.TrimPrefix(line, "| "), " |")
		switch {
		case !strings.HasPrefix(line, "| "):
			audience = ""
		case cell == "service":
			audience = "users"
		case cell == "internal":
			audience = "internal"
		case audience != "":
			for name := range strings.SplitSeq(cell, ", ") {
				documented[strings.Trim(name, "`")] = audience
			}
		}
	}
	return documented
}
