package e2e

import (
	"bytes"
	"encoding/json"
	"net"
	"net/http"
	"os"
	"os/exec"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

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
	answers := json.NewDecoder(strings.NewReader(run("predict chats.safetensors --records test.jsonl --precision float32 --json")))
	server := startLlamaServer(t, dir, "llama-server -m chats.gguf --ctx-size 1024 --parallel 1")
	for _, line := range tested {
		var chat struct{ Messages []map[string]string }
		var want struct{ Text string }
		noError(t, json.Unmarshal([]byte(line), &chat))
		noError(t, answers.Decode(&want))
		prompt := chat.Messages[1]["content"] // the file has the system message
		if got, _ := server.chat(prompt); got != want.Text {
			t.Errorf("%q: llama.cpp answers %q, and lockstep %q", prompt, got, want.Text)
		}
	}
}

// llamaServer is a process of llama-server, which ends with its test.
type llamaServer struct {
	t   *testing.T
	url string
}

// startLlamaServer runs a command of llama-server in a folder, on a free port.
func startLlamaServer(t *testing.T, dir, command string) llamaServer {
	address := freeAddresses(t, 1)[0]
	host, port, _ := net.SplitHostPort(address)
	words := append(strings.Fields(command), "--host", host, "--port", port, "--threads", "1")
	server := exec.CommandContext(t.Context(), words[0], words[1:]...)
	var log bytes.Buffer
	server.Dir, server.Stderr = dir, &log
	noError(t, server.Start())
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		_ = server.Wait() // the end of the test kills it
	}()
	t.Cleanup(func() {
		if <-ended; t.Failed() {
			t.Log(&log)
		}
	})
	for deadline := time.After(5 * time.Minute); ; {
		if r, err := http.Get("http://" + address + "/health"); err == nil && r.Body.Close() == nil && r.StatusCode == http.StatusOK {
			return llamaServer{t, "http://" + address}
		}
		select {
		case <-ended:
			t.Fatal("llama-server has ended")
		case <-deadline:
			t.Fatal("llama-server does not become ready")
		case <-time.After(50 * time.Millisecond):
		}
	}
}

func (s llamaServer) post(path string, request map[string]any, response any) {
	body, err := json.Marshal(request)
	noError(s.t, err)
	r, err := http.Post(s.url+path, "application/json", bytes.NewReader(body))
	noError(s.t, err)
	defer r.Body.Close()
	if err := json.NewDecoder(r.Body).Decode(response); err != nil || r.StatusCode != http.StatusOK {
		s.t.Fatalf("llama-server %s: %s, %v", path, r.Status, err)
	}
}

func chatRequest(message string) map[string]any {
	return map[string]any{"messages": []any{map[string]string{"role": "user", "content": message}}, "temperature": 0, "max_tokens": 100}
}

// chat returns the greedy answer to a message, and the number of tokens of its prompt.
func (s llamaServer) chat(message string) (string, int) {
	var r struct {
		Choices [1]struct{ Message struct{ Content string } }
		Usage   struct {
			Prompt int `json:"prompt_tokens"`
		}
	}
	s.post("/v1/chat/completions", chatRequest(message), &r)
	return r.Choices[0].Message.Content, r.Usage.Prompt
}

// prompt returns the tokens of the prompt for a message.
func (s llamaServer) prompt(message string) []int32 {
	var r struct {
		Prompt string
		Tokens []int32
	}
	s.post("/apply-template", chatRequest(message), &r)
	s.post("/tokenize", map[string]any{"content": r.Prompt, "add_special": true}, &r)
	return r.Tokens
}
