package jobview

import (
	"os"
	"syscall"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/connection/launchenv"
	"github.com/lockstep-ml/lockstep/pkg/job"
)

func TestNoBarOnThePseudoTerminalOfOpenMPI(t *testing.T) {
	terminal, err := os.OpenFile("/dev/ptmx", os.O_RDWR|syscall.O_NOCTTY, 0)
	if err != nil {
		t.Skipf("this machine has no pseudo-terminals: %v", err)
	}
	defer terminal.Close()

	t.Setenv("OMPI_UNIVERSE_SIZE", "")
	if NewProgress(job.Reader{}, terminal).width() == 0 {
		t.Error("an ordinary terminal gets no bar")
	}

	t.Setenv("OMPI_UNIVERSE_SIZE", "2")
	if NewProgress(job.Reader{}, terminal).width() != 0 {
		t.Error("the terminal of Open MPI gets a bar")
	}
	if len(launchenv.WithoutRank([]string{"OMPI_UNIVERSE_SIZE=2"})) == 0 {
		t.Error("the command of `lockstep run` does not inherit the variable that identifies Open MPI")
	}
}
