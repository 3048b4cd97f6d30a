package admin_test

import (
	"reflect"
	"testing"

	"jetmesh/admin/client"
)

func TestExportsTakeTheFiltersOfTheirLists(t *testing.T) {
	t.Parallel()
	for _, pair := range [][2]any{
		{client.ListEventsParams{}, client.ExportEventsParams{}}, {client.ListFailureGroupsParams{}, client.ExportFailureGroupsParams{}},
		{client.ListDeadLettersParams{}, client.ExportDeadLettersParams{}}, {client.ListAuditParams{}, client.ExportAuditParams{}},
	} {
		for field := range reflect.TypeOf(pair[0]).Fields() {
			if _, ok := reflect.TypeOf(pair[1]).FieldByName(field.Name); !ok && field.Name != "Limit" && field.Name != "Cursor" {
				t.Errorf("%T lacks %s", pair[1], field.Name)
			}
		}
	}
}
