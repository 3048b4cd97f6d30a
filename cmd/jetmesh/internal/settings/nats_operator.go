package settings

import (
	"net/url"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"jetmesh/mesh"
)

// AdminNATSURLFlag is the setting that holds the URL of the NATS user admin.
const AdminNATSURLFlag = "admin-nats-url"

// RegisterAdminNATSURL adds the flag that `serve` and `setup` share.
func RegisterAdminNATSURL(flags *pflag.FlagSet, to *string) {
	flags.StringVar(to, AdminNATSURLFlag, "", "NATS to use for setup and the role admin, as the admin user (default: --nats-url)")
}

// adminInPlaceOfRelay returns the admin user's URL if an operator's command would otherwise log in as the relay, or "".
// A typed --nats-url always counts. An admin URL of other servers never does, since it may belong to another mesh.
func (s *Settings) adminInPlaceOfRelay(cmd *cobra.Command, src sources) string {
	isOperators := cmd.Annotations[allowDevAnnotation] != ""
	names, err := mesh.NewNames(s.Prefix)
	if !isOperators || err != nil || cmd.Flags().Changed("nats-url") || s.NATS.Keys+s.NATS.nkey+s.NATS.Creds != "" {
		return ""
	}
	admin, _ := src.lookUp(AdminNATSURLFlag)
	user, hosts := parseNATSURL(s.NATSURL)
	adminUser, adminHosts := parseNATSURL(admin.text)
	sameServer := slices.ContainsFunc(hosts, func(host string) bool { return slices.Contains(adminHosts, host) })
	if user != names.User(mesh.RoleRelay) || adminUser == "" || !sameServer {
		return ""
	}
	return admin.text
}

// parseNATSURL returns the first user and all servers of a comma-separated list of URLs.
func parseNATSURL(list string) (user string, hosts []string) {
	for one := range strings.SplitSeq(list, ",") {
		one = strings.TrimSpace(one)
		if !strings.Contains(one, "://") {
			one = "nats://" + one
		}
		u, err := url.Parse(one)
		if err != nil {
			continue
		}
		if user == "" {
			user = u.User.Username()
		}
		hosts = append(hosts, strings.TrimSuffix(u.Host, ":4222"))
	}
	return user, hosts
}

// AsAdmin returns the settings with which the role admin of `jetmesh serve` logs in to NATS, or an error if they name no
// server. adminURL is the value of --admin-nats-url. A typed --nats-url overrides it, unless both are typed.
func (s *Settings) AsAdmin(cmd *cobra.Command, adminURL string) (*Settings, error) {
	s.UseDev(NeedNATS)
	if cmd.Flags().Changed("nats-url") && !cmd.Flags().Changed(AdminNATSURLFlag) {
		adminURL = ""
	}
	own := s.ForRole(mesh.RoleAdmin, adminURL)
	if adminURL != "" && !own.NATS.HasRoleKey(mesh.RoleAdmin) && own.NATS.inbox == "" {
		own.operatorURL = adminURL // errors then name its variable
	}
	if own.NATSURL == "" {
		return nil, errNoNATS
	}
	_, err := own.NATS.Options()
	return own, err
}
