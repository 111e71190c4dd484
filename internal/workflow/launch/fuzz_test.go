package launch

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"io"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/transport/join"
)

// linkFrom returns a link that receives the given data and then breaks. Everything that it sends goes to out.
func linkFrom(data string, out io.Writer) *link {
	return newLink(pipes{strings.NewReader(data), out, io.NopCloser(nil)})
}

// FuzzHello checks that the first rank starts only valid members, whatever a connection sends.
func FuzzHello(f *testing.F) {
	f.Add(`{"Version":1,"Launch":"id","Rank":1,"Host":"node.example.com","CPUs":"0-3","Threads":4}` + "\n\n")
	f.Add(`{"Version":1,"Launch":"id","Rank":-1}`)
	f.Add(`{"Version":1,"Launch":"id","Host":"../\u001b","Threads":-4}{"Rank":1}`)
	f.Add(`{"Version":2}`)
	f.Add(`{"Rank":1e99`)
	f.Fuzz(func(t *testing.T, data string) {
		r := &roster{ranks: 2, firstPort: 9000, launch: "id", members: map[int]*enrolled{}}
		r.open(start{Secret: "secret"})
		var sent bytes.Buffer
		introduced := r.admit(linkFrom(data, &sent), -1)
		if len(r.present()) > 0 {
			t.Error("a member has outlasted its link")
		}

		var answer order
		if answered := json.NewDecoder(&sent).Decode(&answer) == nil; answered != introduced {
			t.Fatalf("introduced is %t, but answered is %t", introduced, answered)
		}
		if s := answer.Start; s != nil {
			var h hello
			_ = json.NewDecoder(strings.NewReader(data)).Decode(&h) // admit has decoded the same message.
			if h.Version != linkVersion || h.Launch != "id" {
				t.Errorf("the stranger %+v has received the secret", h)
			}
			if s.Threads < 1 || s.Port != 9000 && s.Port != 9001 || s.Name == "" || s.Name != join.WorkerName(s.Name) {
				t.Errorf("%+v has received the invalid order %+v", h, s)
			}
		}
	})
}

// FuzzOrders checks that a member always returns, and that it ends without an error only if it was told to.
func FuzzOrders(f *testing.F) {
	f.Add(`{"Start":{"Name":"a","Threads":1,"Secret":"s"}}` + "\n\n" + `{"End":{"Code":7}}`)
	f.Add(`{"End":{"Code":7}}`)
	f.Add(`{"End":{"Refusal":"no"}}`)
	f.Add(`{}{}{}{}{"End":{}}`)
	f.Add(`{"End":null,"Start":[`)

	// The scratch folder is a file, so that an order to start the worker fails before it starts any process.
	m := &member{log: io.Discard}
	m.scratch.path = filepath.Join(f.TempDir(), "file")
	if err := os.WriteFile(m.scratch.path, nil, 0o600); err != nil {
		f.Fatal(err)
	}
	f.Fuzz(func(t *testing.T, data string) {
		ending, err := m.serve(t.Context(), linkFrom(data, io.Discard))
		if err != nil {
			return
		}

		for decoder := json.NewDecoder(strings.NewReader(data)); ; {
			var o order
			if decoder.Decode(&o) != nil {
				t.Fatalf("the member has ended with %+v, which it has never received", ending)
			}
			if o.End != nil && *o.End == ending && ending.Refusal == "" {
				return
			}
		}
	})
}

// FuzzGreeting checks that the output of a login never hides the greeting that follows it.
func FuzzGreeting(f *testing.F) {
	f.Add("")
	f.Add("Welcome!\r\nno line break")
	f.Add("\x1b[1m\xff\x00" + strings.Repeat("long ", 2000))
	f.Fuzz(func(t *testing.T, login string) {
		if strings.Contains(login, scriptGreeting) {
			t.Skip("the login imitates the script")
		}
		out := bufio.NewReader(strings.NewReader(login + "\n" + scriptGreeting + " Linux x86_64 cached\r\nrest"))
		facts, err := awaitGreeting(out, scriptGreeting, func() {})
		if want := []string{"Linux", "x86_64", "cached"}; err != nil || !slices.Equal(facts, want) {
			t.Fatalf("got %q and %v, want %q", facts, err, want)
		}
		if rest, _ := io.ReadAll(out); string(rest) != "rest" {
			t.Errorf("the output after the greeting is %q", rest)
		}
	})
}

// FuzzHostOutput checks the whole dialogue with a host, from the first greeting through the copy to the agent.
func FuzzHostOutput(f *testing.F) {
	greeting := scriptGreeting + " " + runtime.GOOS + " " + runtime.GOARCH
	f.Add(greeting + " cached\n" + agentGreeting + "\n")
	f.Add(greeting + " 7\n" + greeting + " 7\n" + scriptGreeting + " 3\n" + greeting + " cached\n" + agentGreeting + "\n")
	f.Add(greeting + " 7\n" + greeting + " 7\n" + scriptGreeting + "\n" + scriptGreeting + " -1\n" + scriptGreeting + " 99999999999999999999\n")
	f.Add(scriptGreeting + " Plan9 mips 0\n" + agentGreeting)
	f.Add(greeting + "\n")

	i := testInstaller(f, "program", io.Discard, func() {})
	f.Fuzz(func(t *testing.T, output string) {
		clear(i.homes)
		clear(i.received)
		script := remoteShell{io.Discard, bufio.NewReader(strings.NewReader(output)), func() {}}
		err := sshHost{name: "a", installer: i}.startAgent(context.Background(), script)

		if err == nil && !strings.Contains(output, agentGreeting) {
			t.Error("an agent that has not greeted counts as started")
		}
		if !strings.Contains(output, scriptGreeting) && !errors.Is(err, errNoScript) {
			t.Errorf("a script that has not greeted: %v", err)
		}
		if received := i.received[0]; received < 0 || received > i.size {
			t.Errorf("the host has received %d of %d bytes", received, i.size)
		}
	})
}
