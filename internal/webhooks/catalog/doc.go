// Package catalog describes the event types that partners can receive. The admin API's list of types, the partner guide
// and an AsyncAPI document are generated from it. The catalog is only documentation: events are sent whether or not
// their type is listed.
package catalog
