# What RHEL and EPEL lack: libpq 14 before RHEL 10.
%if 0%{?rhel} && 0%{?rhel} < 10
%bcond_with pgsql
%else
%bcond_without pgsql
%endif
# No distribution has libnats. With a package of your own: rpmbuild --with nats
%bcond_with nats
# RHEL has no libdqlite. Where there is one: rpmbuild --with dqlite
%bcond_with dqlite
# The manual as a site needs MkDocs 1.4 or newer. Where there is one: rpmbuild --with site
%bcond_with site

# The daemon is optimised across its files by its own build.
%global _lto_cflags %{nil}
# Third parties' plugins are found here; 1 is the interface that they were built for.
%global plugindir %{_libdir}/meerkat/1

Name:           meerkat
# "make dist" writes the version into the tarball's copy of this file.
Version:        0
Release:        1%{?dist}
Summary:        XMPP server for chat, small and quick
License:        BSD-2-Clause
Source0:        %{name}-%{version}.tar.xz

BuildRequires:  cyrus-sasl-devel
BuildRequires:  gcc
BuildRequires:  libarchive-devel
BuildRequires:  libcmocka-devel
BuildRequires:  libcurl-devel
BuildRequires:  libevent-devel
BuildRequires:  libidn-devel
BuildRequires:  libidn2-devel
BuildRequires:  libunistring-devel
BuildRequires:  liburing-devel >= 2.3
BuildRequires:  libxml2-devel
BuildRequires:  libyaml-devel
BuildRequires:  gnutls-devel
BuildRequires:  hiredis-devel
BuildRequires:  jansson-devel
BuildRequires:  make
BuildRequires:  libargon2-devel
BuildRequires:  librabbitmq-devel
BuildRequires:  libxcrypt-devel
BuildRequires:  mariadb-connector-c-devel
BuildRequires:  nettle-devel
BuildRequires:  pcre2-devel
BuildRequires:  openldap-devel
BuildRequires:  pam-devel
BuildRequires:  pkgconf-pkg-config
BuildRequires:  sqlite-devel
BuildRequires:  systemd-rpm-macros
BuildRequires:  systemtap-sdt-devel
BuildRequires:  unbound-devel
BuildRequires:  qrencode-devel
BuildRequires:  zlib-devel
%if %{with dqlite}
BuildRequires:  pkgconfig(dqlite)
%endif
%if %{with nats}
BuildRequires:  pkgconfig(libnats)
%endif
%if %{with pgsql}
BuildRequires:  libpq-devel
%endif
%if %{with site}
BuildRequires:  mkdocs >= 1.4
%endif

Requires:       firewalld-filesystem
Requires:       logrotate
Requires(pre):  /usr/bin/systemd-sysusers
Requires:       findutils
Requires:       gawk
Requires:       util-linux
%{?systemd_requires}
Recommends:     ca-certificates
Suggests:       certbot
# Only meerkat-export-to needs it.
Suggests:       python3
%global __requires_exclude_from ^%{_bindir}/meerkat-export-to$
Provides:       meerkat(abi) = 1

%description
Meerkat lets people chat with any XMPP client: one to one and in rooms, with
archives, pictures, files, and notifications on their phones. It talks with
other servers, and several nodes can be one server.

After the installation, "meerkatctl setup" asks for a domain and makes the
first account.

%if %{with pgsql}
%package pgsql
Summary:        Storage in PostgreSQL for the XMPP server Meerkat
Requires:       %{name}%{?_isa} = %{version}-%{release}

%description pgsql
Lets Meerkat keep accounts and archives in PostgreSQL. Servers that share such
a database can be nodes of one cluster.
%endif

%if %{with dqlite}
%package dqlite
Summary:        A cluster without a database server for the XMPP server Meerkat
Requires:       %{name}%{?_isa} = %{version}-%{release}

%description dqlite
Lets the nodes of a cluster keep accounts and archives in a database that they
replicate among themselves. Three nodes survive the loss of any one.
%endif

%package mysql
Summary:        Storage in MariaDB or MySQL for the XMPP server Meerkat
Requires:       %{name}%{?_isa} = %{version}-%{release}

%description mysql
Lets Meerkat keep accounts and archives in MariaDB or MySQL. Servers that share
such a database can be nodes of one cluster.

%package cassandra
Summary:        Storage in Cassandra for the XMPP server Meerkat
Requires:       %{name}%{?_isa} = %{version}-%{release}

%description cassandra
Lets Meerkat keep accounts and archives in a cluster of Apache Cassandra.

%package opensearch
Summary:        Archives and search in OpenSearch for the XMPP server Meerkat
Requires:       %{name}%{?_isa} = %{version}-%{release}

%description opensearch
Lets Meerkat keep archives, or only their search index, in OpenSearch or
Elasticsearch.

%package ldap
Summary:        Accounts and contacts of an LDAP directory for the XMPP server Meerkat
Requires:       %{name}%{?_isa} = %{version}-%{release}

%description ldap
Lets people log in to Meerkat with the account that they have in an LDAP
directory, such as OpenLDAP or Active Directory, and puts colleagues into each
other's contact lists.

%if %{with nats}
%package nats
Summary:        Events to NATS for the XMPP server Meerkat
Requires:       %{name}%{?_isa} = %{version}-%{release}

%description nats
Lets Meerkat tell programs that listen to NATS JetStream who comes and goes,
and what people write.
%endif

%package rabbitmq
Summary:        Events to RabbitMQ for the XMPP server Meerkat
Requires:       %{name}%{?_isa} = %{version}-%{release}

%description rabbitmq
Lets Meerkat tell a RabbitMQ server who comes and goes, and what people write.

%package redis
Summary:        Storage, sessions and events in Redis for the XMPP server Meerkat
Requires:       %{name}%{?_isa} = %{version}-%{release}

%description redis
Lets Meerkat keep chosen tables in Redis or Valkey, mirror its sessions there,
and put events into a stream.

%package riak
Summary:        Storage in Riak KV for the XMPP server Meerkat
Requires:       %{name}%{?_isa} = %{version}-%{release}

%description riak
Lets Meerkat keep accounts, contacts, vCards, private data, privacy lists and
offline messages in Riak KV or OpenRiak.

%package sasl
Summary:        Accounts of Kerberos or saslauthd for the XMPP server Meerkat
Requires:       %{name}%{?_isa} = %{version}-%{release}

%description sasl
Lets people log in to Meerkat with what Cyrus SASL knows: a Kerberos ticket
(GSSAPI), or the password that saslauthd checks.

%package sql
Summary:        Accounts in other programs' tables for the XMPP server Meerkat
Requires:       %{name}%{?_isa} = %{version}-%{release}

%description sql
Lets people log in to Meerkat with the account that they have in the database
of another program, such as a website or a forum.

%package turn
Summary:        Audio and video calls for the XMPP server Meerkat
BuildArch:      noarch
Requires:       %{name} = %{version}-%{release}
Requires:       coturn
Requires(post): %{name}
Requires(preun): %{name}

%description turn
Runs coturn as the STUN and TURN server of Meerkat, with a shared secret and
rules that keep users out of private networks.

%package bench
Summary:        Load generator for XMPP servers

%description bench
Logs in thousands of users to an XMPP server, lets them chat, and tells how
long the server took. It works with any server that follows RFC 6120.

%package devel
Summary:        Headers and test kit for plugins of the XMPP server Meerkat
Requires:       %{name}%{?_isa} = %{version}-%{release}
Requires:       ca-certificates
Requires:       openssl
Requires:       pkgconf-pkg-config
Requires:       python3-pytest

%description devel
What is needed to write a plugin for Meerkat in C: headers that tell the
contract of each function, examples to copy, and programs that test a plugin
against a running server and a storage backend against its contract.

%package doc
Summary:        Documentation of the XMPP server Meerkat
BuildArch:      noarch

%description doc
Describes all plugins of Meerkat and its insides. The manual pages for commands
and settings come with the programs.

%prep
%autosetup

%build
# The options decide what is built, whatever else the host has installed. Only s3 and webpush are left to
# configure, because they depend on the version of libcurl.
%configure --with-systemdsystemunitdir=%{_unitdir} \
    --with%{!?with_dqlite:out}-dqlite --with%{!?with_nats:out}-nats --with%{!?with_pgsql:out}-pgsql \
    --with-argon2 --with-cmocka --with-crypt --with-curl --with-ldap --with-mysql --with-pam \
    --with-qrencode --with-rabbitmq --with-redis --with-sasl --with-unbound
%make_build

%install
%make_install
install -d %{buildroot}%{_localstatedir}/lib/meerkat %{buildroot}%{_localstatedir}/log/meerkat \
    %{buildroot}/run/meerkat
install -D -p -m 644 -t %{buildroot}%{_prefix}/lib/firewalld/services rpm/firewalld/*.xml
install -D -p -t %{buildroot}%{_sbindir} etc/turn/meerkat-turn
install -D -p -m 644 -t %{buildroot}%{_sysconfdir}/meerkat/turn etc/turn/turnserver.conf
install -D -p -m 644 -t %{buildroot}%{_unitdir}/coturn.service.d etc/turn/meerkat.conf
install -D -p -m 644 -t %{buildroot}%{_mandir}/man8 man/meerkat-turn.8
# Those that need a library of their own are in packages below. The main one has all others.
for plugin in %{buildroot}%{plugindir}/*.so; do
    name=$(basename "$plugin" .so)
    case $name in
    cassandra | dqlite | events-nats | events-rabbitmq | events-redis | ldap | ldap-profiles | mysql | opensearch | pgsql | redis | riak | sasl | sessions-redis | shared-roster | sql) ;;
    *) printf '%{plugindir}/%%s.so\n%{_mandir}/man7/meerkat-%%s.7*\n' "$name" "$name" ;;
    esac
done >plugins.files
# The links among the pages stay right. That includes docs/, which "make install" may have put elsewhere.
rm -r %{buildroot}%{_datadir}/doc/meerkat-doc
find . -name '*.md' -o -path './docs/images/*' | while read -r page; do
    install -D -p -m 644 "$page" "%{buildroot}%{_docdir}/meerkat-doc/$page"
done
%if %{with site}
mkdocs build -f docs/site/mkdocs.yml -d %{buildroot}%{_docdir}/meerkat-doc/html
%endif

%check
%make_build check

# The user must exist before its folders are unpacked. Only recent versions of rpm create it themselves.
%pre
echo 'u meerkat - "Meerkat XMPP server" /var/lib/meerkat' |
    systemd-sysusers --replace=%{_sysusersdir}/meerkat.conf -

# For check-upgrade, which puts them back if the new version does not start. A first
# installation may have no shell yet.
%pretrans -p <lua>
if posix.access("%{_sbindir}/meerkatd") then
    os.execute([[
        kept=/usr/lib/meerkat-upgrade/old
        mkdir -p $kept
        for file in %{_sbindir}/meerkatd %{_bindir}/meerkatctl %{plugindir}/*; do
            [ -e "$kept$file" ] || cp --link --parents "$file" $kept
        done]])
end

%post
%systemd_post meerkat.service meerkat-backup.timer

%preun
%systemd_preun meerkat.service meerkat-backup.timer

%postun
%systemd_postun meerkat.service meerkat-backup.timer

# The new version takes over from the one that runs, and clients stay connected.
%posttrans
[ ! -d /run/systemd/system ] || systemctl daemon-reload || :
%{_datadir}/meerkat/check-upgrade 'dnf reinstall meerkat' systemctl try-reload-or-restart meerkat.service

%post turn
meerkat-turn enable || :
if [ -d /run/systemd/system ]; then
    systemctl daemon-reload || :
    systemctl try-restart coturn.service || :
fi

%preun turn
if [ "$1" = 0 ]; then
    meerkat-turn disable || :
    # With the settings of its own package, coturn relays for anybody.
    systemctl disable coturn.service || :
    systemctl stop coturn.service || :
fi

%files -f plugins.files
%license COPYING
%doc NEWS README.md
%{_bindir}/meerkatctl
%{_bindir}/meerkat-convert
%{_bindir}/meerkat-export-to
%{_sbindir}/meerkatd
%{_sbindir}/meerkat-backup
%{_sbindir}/meerkat-certbot
%{_sbindir}/meerkat-restore-account
%{_sbindir}/meerkat-pam
%dir %{_libdir}/meerkat
%dir %{plugindir}
%{_unitdir}/meerkat.service
%{_unitdir}/meerkat-backup.service
%{_unitdir}/meerkat-backup.timer
%{_unitdir}/meerkat-pam.service
%{_unitdir}/meerkat-pam.socket
%{_sysusersdir}/meerkat.conf
%{_tmpfilesdir}/meerkat.conf
%{_prefix}/lib/firewalld/services/meerkat.xml
%{_datadir}/meerkat
%{_datadir}/bash-completion/completions/meerkatctl
%{_datadir}/zsh/site-functions/_meerkatctl
%{_datadir}/fish/vendor_completions.d/meerkatctl.fish
%{_mandir}/man1/meerkat-convert.1*
%{_mandir}/man1/meerkat-export-to.1*
%{_mandir}/man5/meerkat.yml.5*
%{_mandir}/man8/meerkat*.8*
%exclude %{_mandir}/man8/meerkat-turn.8*
%dir %attr(0700, meerkat, meerkat) %{_localstatedir}/lib/meerkat
%dir %attr(0750, meerkat, meerkat) %{_localstatedir}/log/meerkat
%ghost %dir %attr(0755, meerkat, meerkat) /run/meerkat
%dir %{_sysconfdir}/meerkat
%dir %{_sysconfdir}/meerkat/certs
%dir %{_sysconfdir}/meerkat/conf.d
%config(noreplace) %{_sysconfdir}/meerkat/meerkat.yml
%config(noreplace) %{_sysconfdir}/logrotate.d/meerkat
%config(noreplace) %{_sysconfdir}/pam.d/meerkat

%if %{with pgsql}
%files pgsql
%{plugindir}/pgsql.so
%{_mandir}/man7/meerkat-pgsql.7*
%endif

%if %{with dqlite}
%files dqlite
%{plugindir}/dqlite.so
%{plugindir}/meerkat-dqlite
%{_mandir}/man7/meerkat-dqlite.7*
%endif

%files mysql
%{plugindir}/mysql.so
%{_mandir}/man7/meerkat-mysql.7*

%files cassandra
%{plugindir}/cassandra.so
%{_mandir}/man7/meerkat-cassandra.7*

%files opensearch
%{plugindir}/opensearch.so
%{_mandir}/man7/meerkat-opensearch.7*

%files ldap
%{plugindir}/ldap.so
%{plugindir}/ldap-profiles.so
%{plugindir}/shared-roster.so
%{_mandir}/man7/meerkat-ldap.7*
%{_mandir}/man7/meerkat-ldap-profiles.7*
%{_mandir}/man7/meerkat-shared-roster.7*

%if %{with nats}
%files nats
%{plugindir}/events-nats.so
%{_mandir}/man7/meerkat-events-nats.7*
%endif

%files rabbitmq
%{plugindir}/events-rabbitmq.so
%{_mandir}/man7/meerkat-events-rabbitmq.7*

%files redis
%{plugindir}/events-redis.so
%{_mandir}/man7/meerkat-events-redis.7*
%{plugindir}/redis.so
%{_mandir}/man7/meerkat-redis.7*
%{plugindir}/sessions-redis.so
%{_mandir}/man7/meerkat-sessions-redis.7*

%files riak
%{plugindir}/riak.so
%{_mandir}/man7/meerkat-riak.7*

%files sasl
%{plugindir}/sasl.so
%{_mandir}/man7/meerkat-sasl.7*

%files sql
%{plugindir}/sql.so
%{_mandir}/man7/meerkat-sql.7*

%files turn
%{_sbindir}/meerkat-turn
%{_unitdir}/coturn.service.d
%{_prefix}/lib/firewalld/services/meerkat-turn.xml
%{_mandir}/man8/meerkat-turn.8*
%dir %{_sysconfdir}/meerkat/turn
%config(noreplace) %{_sysconfdir}/meerkat/turn/turnserver.conf

%files bench
%license COPYING
%{_bindir}/meerkat-bench
%{_datadir}/meerkat-bench
%{_mandir}/man1/meerkat-bench.1*
%{_mandir}/man5/meerkat-bench-scenario.5*

%files devel
%license COPYING
%{_bindir}/meerkat-storage-suite
%{_bindir}/meerkat-test
%{_datadir}/doc/meerkat-dev
%{_mandir}/man1/meerkat-storage-suite.1*
%{_mandir}/man1/meerkat-test.1*
%{_includedir}/meerkat
%{_libdir}/meerkat/test
%{_libdir}/pkgconfig/meerkat.pc

%files doc
%license COPYING
%{_docdir}/meerkat-doc

%changelog
* Sun Dec 20 2026 Meerkat authors <maintainers@meerkat.invalid> - 0-1
- NEWS lists the changes.
