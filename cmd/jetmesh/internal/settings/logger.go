package settings

import (
	"io"
	"os"
	"time"

	"github.com/rs/zerolog"

	"jetmesh/cmd/jetmesh/internal/operate"
	"jetmesh/internal/obs/version"
)

// Logger writes one line per entry: for a person on a terminal, JSON elsewhere.
func (s *Settings) Logger(stderr io.Writer) zerolog.Logger {
	if operate.IsTerminal(stderr) { // the console writer has colours, and quotes values itself
		stderr = zerolog.ConsoleWriter{Out: operate.Unescaped(stderr), TimeFormat: time.TimeOnly, NoColor: os.Getenv("NO_COLOR") != ""}
	}
	return zerolog.New(stderr).Level(s.level).With().Timestamp().Logger()
}

// LogVersion writes the first line of a log, so that it shows which program wrote the others.
func LogVersion(log zerolog.Logger) {
	program := version.Read()
	log.Info().Str("version", program.Version).Str("commit", program.Commit).Int("schema", program.Schema).Str("go", program.Go).Msg("jetmesh starts")
}
