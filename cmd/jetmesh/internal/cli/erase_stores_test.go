//go:build full

package cli

import (
	"encoding/base64"
	"encoding/hex"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5"
	"github.com/nats-io/nats.go/jetstream"

	streams "jetmesh/internal/natsx/streamread"
)

// stores are the contents of every table, catalog, stream and bucket, by name.
type stores map[string]string

// readStores asks the servers which stores there are.
func readStores(o *operatedMesh) stores {
	o.t.Helper()
	ctx, m, all := o.t.Context(), o.admin.Service.Mesh, stores{}
	check := func(err error) {
		o.t.Helper()
		if err != nil {
			o.t.Fatal(err)
		}
	}
	rows, _ := o.Pool.Query(ctx, `select format('%s.%I', relnamespace::regnamespace, relname) from pg_class where relkind in ('r', 'm')`)
	tables, err := pgx.CollectRows(rows, pgx.RowTo[string])
	check(err)
	for _, table := range tables {
		var text, where string
		if table == "mesh.admin_backup" { // its copies of the audit log's entries count as that log
			where = ` where not starts_with(bucket, 'MESH_AUDIT.')`
		}
		check(o.Pool.QueryRow(ctx, `select coalesce(string_agg(r::text, ' '), '') from `+table+` r`+where).Scan(&text))
		all[table] = text
	}
	var listed []*jetstream.StreamInfo
	list := m.JetStream().ListStreams(ctx)
	for s := range list.Info() { // the listing's timeout includes this loop
		listed = append(listed, s)
	}
	check(list.Err())
	for _, s := range listed {
		var text strings.Builder
		fmt.Fprintln(&text, s.Config)
		if s.Config.Name == m.Names.AuditStream() { // no NATS user may read its single messages
			text.WriteString(o.expect(exitOK, "", "", "audit ls --all -o json"))
		} else {
			check(streams.Source{JS: m.JetStream(), Stream: s.Config.Name, Subject: ">"}.All(ctx, func(msg *streams.Message) bool {
				fmt.Fprintln(&text, msg.Subject, msg.Header, string(msg.Data))
				return true
			}))
		}
		all[s.Config.Name] = text.String()
	}
	for name, text := range all {
		var decoded []byte
		for _, word := range base64Word.FindAllString(text, -1) {
			data, _ := base64.RawStdEncoding.DecodeString(word)
			decoded = append(decoded, data...)
		}
		all[name] = text + string(decoded)
	}
	return all
}

var base64Word = regexp.MustCompile(`[A-Za-z0-9+/]{8,}`)

// with names the stores that hold a text, also as base64 or as a bytea's hex.
func (s stores) with(text string) (names []string) {
	for name, content := range s {
		if strings.Contains(content, text) || strings.Contains(content, hex.EncodeToString([]byte(text))) {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}
