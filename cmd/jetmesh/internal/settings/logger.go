package settings

import (
	"io"
	"os"
	"time"

	"github.com/rs/zerolog"

	"jetmesh/cmd/jetmesh/internal/operate"
	"jetmesh/internal/obs/version"
)

// Logger returns a logger that writes readable text to a terminal, and JSON lines otherwise.
func (s *Settings) Logger(stderr io.Writer) zerolog.Logger {
	if operate.IsTerminal(stderr) { // the console writer needs raw output for colours, and quotes values itself
		stderr = zerolog.ConsoleWriter{Out: operate.Unescaped(stderr), TimeFormat: time.TimeOnly, NoColor: os.Getenv("NO_COLOR") != ""}
	}
	return zerolog.New(stderr).Level(s.level).With().Timestamp().Logger()
}

// LogVersion logs the program's version. Call it first, so that every log shows which build wrote it.
func LogVersion(log zerolog.Logger) {
	program := version.Read()
	log.Info().Str("version", program.Version).Str("commit", program.Commit).Int("schema", program.Schema).Str("go", program.Go).Msg("jetmesh starts")
}
