package conf

// Kerberos contains the settings of Kerberos (docs/protocol/authentication.md#sasl). The keytab and
// the principal of the server are in the JAAS file.
type Kerberos struct {
	// AuthToLocal (security.auth_to_local) contains the rules that turn principals into short
	// names. An empty text means DEFAULT.
	AuthToLocal string
	// File (java.security.krb5.conf) is the path of the krb5.conf.
	File string
	// Realm (java.security.krb5.realm) takes precedence over the default_realm of File.
	Realm string
	// KDC (java.security.krb5.kdc) has the KDCs of the default realm, with colons between them. It
	// takes precedence over File.
	KDC string
	// NeedsRealm (requireKerberosConfig) makes it an error if there is no default realm.
	NeedsRealm bool
	// AnyHost (zebu.kerberos.anyHost) accepts tickets for all hosts of the service that the keytab
	// has keys for, not only for the host of the principal.
	AnyHost bool
}

// DefaultKrb5File is the krb5.conf that is used if none is configured.
const DefaultKrb5File = "/etc/krb5.conf"

var kerberosKeys = []keyDef{
	{name: "security.auth_to_local", scope: asProperty, value: func(c *Config) value { return textValue{&c.Kerberos.AuthToLocal} }},
	{name: "java.security.krb5.conf", scope: plainProperty, value: func(c *Config) value { return textValue{&c.Kerberos.File} }},
	{name: "java.security.krb5.realm", scope: plainProperty, value: func(c *Config) value { return textValue{&c.Kerberos.Realm} }},
	{name: "java.security.krb5.kdc", scope: plainProperty, value: func(c *Config) value { return textValue{&c.Kerberos.KDC} }},
	{name: "requireKerberosConfig", scope: asProperty, value: func(c *Config) value { return propertyBool{&c.Kerberos.NeedsRealm} }},
	{name: "zebu.kerberos.anyHost", scope: zebuKey, value: func(c *Config) value { return boolValue{&c.Kerberos.AnyHost} }},
}
