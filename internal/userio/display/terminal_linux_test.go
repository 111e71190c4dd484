package display

import (
	"bufio"
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"

	"golang.org/x/sys/unix"
)

// openTerminal returns a pseudo-terminal, and a function that reads the next line written to it.
func openTerminal(t *testing.T) (terminal *os.File, nextLine func() string) {
	master, err := os.OpenFile("/dev/ptmx", os.O_RDWR|unix.O_NOCTTY, 0)
	if err != nil {
		t.Skip("no pseudo-terminals:", err)
	}
	t.Cleanup(func() { master.Close() })

	number, err := unix.IoctlGetUint32(int(master.Fd()), unix.TIOCGPTN)
	if err := errors.Join(err, unix.IoctlSetPointerInt(int(master.Fd()), unix.TIOCSPTLCK, 0)); err != nil {
		t.Fatal(err)
	}
	terminal, err = os.OpenFile(fmt.Sprint("/dev/pts/", number), os.O_RDWR|unix.O_NOCTTY, 0)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { terminal.Close() })

	lines := bufio.NewScanner(master)
	return terminal, func() string {
		lines.Scan()
		return lines.Text()
	}
}

func TestWarningReplacesBarOfOtherOutput(t *testing.T) {
	terminal, nextLine := openTerminal(t)
	stdout, stderr := EscapingBoth(terminal, terminal)
	Redraw(stdout, "50%", 0)
	fmt.Fprintln(stderr, "warning")
	if got, want := nextLine(), "\r50%\x1b[K\r\x1b[Kwarning"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}

	var file strings.Builder
	stdout, stderr = EscapingBoth(terminal, &file)
	Redraw(stdout, "50%", 0)
	fmt.Fprintln(stderr, "warning")
	if file.String() != "warning\n" {
		t.Errorf("a redirected output got %q", &file)
	}
}

func TestCSVCannotControlTerminal(t *testing.T) {
	terminal, nextLine := openTerminal(t)
	w := NewCSV(Escaping(terminal))
	if err := errors.Join(w.Write([]string{"\x1b[31mred", "größe\n"}), w.Flush()); err != nil {
		t.Fatal(err)
	}
	if got, want := nextLine(), `\x1b[31mred,größe\n`; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestWarningIsWrappedOnlyInATerminal(t *testing.T) {
	text := "warning:" + strings.Repeat(" 银行名称", 9)
	terminal, nextLine := openTerminal(t)
	Warn(Escaping(terminal), text)
	if got, want := nextLine(), "warning:"+strings.Repeat(" 银行名称", 8); got != want {
		t.Errorf("got %q, want %q", got, want)
	}

	var file strings.Builder
	Warn(&file, text)
	if file.String() != text+"\n" {
		t.Errorf("a file got %q", &file)
	}
}
