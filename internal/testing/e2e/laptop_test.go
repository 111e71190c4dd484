package e2e

import (
	"bytes"
	"encoding/json"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/testing/hubtest"
	"github.com/lockstep-ml/lockstep/internal/testing/tier"
)

// SmolLM2 learns the orders of examples/orders on two workers, and llama.cpp then answers as lockstep does.
func TestFromChatsToLlamaCpp(t *testing.T) {
	tier.From(t, tier.All)
	tier.Program(t, "llama-server", "conda-forge: llama.cpp")
	const orders = "../../../examples/orders/data/"
	dir, tested := t.TempDir(), strings.SplitAfter(readFile(t, orders+"test.jsonl"), "\n")[:8]
	hubtest.Write(t, dir, "chats.jsonl", readFile(t, orders+"train.jsonl"))
	hubtest.Write(t, dir, "test.jsonl", strings.Join(tested, ""))
	c := newCluster(t, 1, 2)
	run := func(line string) string { // only the timeout of the test limits it
		cmd := exec.CommandContext(t.Context(), program("lockstep"), strings.Fields(line)...)
		cmd.Dir, cmd.Env, cmd.Stderr = dir, append(os.Environ(), "LOCKSTEP_COORDINATORS="+c.addresses[0]), t.Output()
		out, err := cmd.Output()
		if t.Logf("lockstep %s\n%s", line, out); err != nil {
			t.Fatal(err)
		}
		return string(out)
	}
	said := run("submit chats.jsonl --model hf://HuggingFaceTB/SmolLM2-135M-Instruct --test test.jsonl --set epochs=1 --set workers.min=2 --watch")
	scores := regexp.MustCompile(`exact_match +(\d) of 8 +(\d) of 8`).FindStringSubmatch(said)
	if scores == nil {
		t.Fatal("the job has no scores")
	}
	before, _ := strconv.Atoi(scores[1])
	if after, _ := strconv.Atoi(scores[2]); after < before+len(tested)/2 {
		t.Errorf("%d answers are right before training, and only %d after it", before, after)
	}
	run("download chats-1 --out chats.safetensors")
	run("export chats.safetensors --gguf chats.gguf")
	answers := json.NewDecoder(strings.NewReader(run("predict chats.safetensors --records test.jsonl --json")))
	ask := c.serveWithLlamaCpp(filepath.Join(dir, "chats.gguf"))
	for _, line := range tested {
		var chat struct{ Messages []map[string]string }
		var want struct{ Text string }
		noError(t, json.Unmarshal([]byte(line), &chat))
		noError(t, answers.Decode(&want))
		if prompt := chat.Messages[1]; ask(prompt) != want.Text { // the file has the system message
			t.Errorf("%q: llama.cpp answers %q, and lockstep %q", prompt["content"], ask(prompt), want.Text)
		}
	}
}

// serveWithLlamaCpp starts llama-server, and returns a function that gets its greedy answer to a message.
func (c *cluster) serveWithLlamaCpp(file string) func(message map[string]string) string {
	t, address := c.t, freeAddresses(c.t, 1)[0]
	host, port, _ := net.SplitHostPort(address)
	server := exec.CommandContext(t.Context(), "llama-server", "--model", file, "--host", host, "--port", port, "--threads", "1", "--ctx-size", "1024", "--parallel", "1")
	var log bytes.Buffer
	server.Stderr = &log
	noError(t, server.Start())
	t.Cleanup(func() {
		if _ = server.Wait(); t.Failed() { // the end of the test kills it
			t.Log(&log)
		}
	})
	c.until("llama-server", func() bool {
		r, err := http.Get("http://" + address + "/health")
		return err == nil && r.Body.Close() == nil && r.StatusCode == http.StatusOK
	})
	return func(message map[string]string) string {
		body, err := json.Marshal(map[string]any{"messages": []any{message}, "temperature": 0, "max_tokens": 100})
		noError(t, err)
		r, err := http.Post("http://"+address+"/v1/chat/completions", "application/json", bytes.NewReader(body))
		noError(t, err)
		defer r.Body.Close()
		var answer struct {
			Choices []struct{ Message struct{ Content string } }
		}
		if err := json.NewDecoder(r.Body).Decode(&answer); err != nil || len(answer.Choices) != 1 {
			t.Fatalf("llama-server: %s, %v", r.Status, err)
		}
		return answer.Choices[0].Message.Content
	}
}
