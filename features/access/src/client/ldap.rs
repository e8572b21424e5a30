//! An LDAP server or Active Directory.
//!
//! Groups are found upwards: those that list the account, then those that list these. No group's list of members is read, so
//! Active Directory's limit of 1,500 values does not matter. Every search is paged (RFC 2696), and one that is cut short is an
//! error.

use super::account::{self, value};
use ldap3::adapters::{Adapter, EntriesOnly, PagedResults};
use ldap3::{LdapConnAsync, LdapConnSettings, LdapError, Scope, SearchEntry, ldap_escape};
use regrow_control::access::{Membership, Person};
use regrow_model::spec::{Ldap, is_loopback_url};
use regrow_text::Secret;
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::time::Duration;

/// Longest wait for the connection, and for each answer.
const ANSWER_MAX: Duration = Duration::from_secs(10);
/// Entries of one page: OpenLDAP's default limit, and half of Active Directory's.
const PAGE_ENTRIES: i32 = 500;
/// Most groups of one person.
const GROUPS_MAX: usize = 10_000;
/// Result codes of a bind that is refused for the account: constraint, authentication, credentials, unwilling (RFC 4511 A.2).
const BIND_REFUSALS: [u32; 4] = [19, 48, 49, 53];
/// Longest wait for a server while there is another to try.
const FALLBACK_AFTER: Duration = Duration::from_secs(3);

/// A connection to a directory.
pub struct Directory {
    settings: Ldap,
    connection: ldap3::Ldap,
    /// Parent groups and primary groups by their filters, as far as this connection has asked.
    known: BTreeMap<String, Vec<Membership>>,
    counts_primary_groups: bool,
}

impl Directory {
    /// Connects, and binds as the account that searches. `root`: the spec's folder; `password`: that of `settings.bind`.
    pub async fn connect(settings: &Ldap, root: &str, password: Option<Secret>) -> Result<Directory, String> {
        let (urls, mut errors) = ([std::slice::from_ref(&settings.url), &settings.fallback_urls].concat(), Vec::new());
        for url in &urls {
            let patience = if Some(url) != urls.last() { FALLBACK_AFTER } else { 2 * ANSWER_MAX };
            match tokio::time::timeout(patience, Directory::connect_to(url, settings, root, password.as_ref())).await {
                Ok(Ok(directory)) => return Ok(directory),
                Ok(Err(why)) => errors.push(why),
                Err(_) => errors.push(format!("{url} has not answered within {patience:?}")),
            }
        }
        errors.dedup();
        Err(errors.join("; "))
    }

    async fn connect_to(
        url: &str,
        settings: &Ldap,
        root: &str,
        password: Option<&Secret>,
    ) -> Result<Directory, String> {
        let is_plain = url.starts_with("ldap://");
        let mut options = LdapConnSettings::new().set_conn_timeout(ANSWER_MAX);
        if !is_plain || !is_loopback_url(url) || settings.ca.is_some() {
            let tls = regrow_http::tls::trusting(settings.ca.as_ref().map(|ca| Path::new(root).join(ca))).await?;
            options = options.set_config(tls).set_starttls(is_plain);
        }
        let connected = LdapConnAsync::with_settings(options, url).await;
        let (driver, mut connection) = connected.map_err(|error| format!("cannot connect to {url}: {error}"))?;
        // It ends when the connection is dropped. Each request reports its own failure.
        tokio::spawn(driver.drive());
        if let Some((bind, password)) = settings.bind.as_ref().zip(password) {
            if password.is_empty() {
                return Err("the password of access.ldap.bind is empty".to_owned());
            }
            let bound = connection.with_timeout(ANSWER_MAX).simple_bind(&bind.dn, password.expose()).await;
            let is_padded = password.expose().ends_with(char::is_whitespace);
            let hint = if is_padded { "; check for blanks or empty lines after the password" } else { "" };
            bound
                .and_then(|result| result.success())
                .map_err(|error| format!("cannot bind as {}: {error}{hint}", bind.dn))?;
        }
        Ok(Directory { settings: settings.clone(), connection, known: BTreeMap::new(), counts_primary_groups: true })
    }

    /// Leaves the primary group of each account out of its groups.
    pub fn without_primary_groups(self) -> Directory {
        Directory { counts_primary_groups: false, ..self }
    }

    /// The person who logs in with this name; `None`: there is no such account. Errors: also, there are several.
    pub async fn person(&mut self, name: &str) -> Result<Option<Person>, String> {
        match self.accounts_named(name).await?.as_slice() {
            [] => Ok(None),
            [account] => self.with_groups(account).await.map(Some),
            [one, other, ..] => Err(format!("one name fits {} and {}: narrow access.ldap.filter", one.dn, other.dn)),
        }
    }

    /// The person who has logged in with this name and DN, whoever else has the name now.
    pub async fn same_person(&mut self, name: &str, dn: &str) -> Result<Option<Person>, String> {
        match self.accounts_named(name).await?.iter().find(|account| account.dn == dn) {
            Some(account) => self.with_groups(account).await.map(Some),
            None => Ok(None),
        }
    }

    /// Everybody who has an account.
    pub async fn people(&mut self) -> Result<Vec<Person>, String> {
        let mut people = Vec::new();
        for account in self.accounts("*").await? {
            people.push(self.with_groups(&account).await?);
        }
        Ok(people)
    }

    /// Whether a password is a person's.
    pub async fn verify(mut self, person: &Person, password: &Secret) -> Result<bool, String> {
        // Servers accept an empty password as an anonymous bind (RFC 4513 5.1.2), and some end a password at a NUL.
        let is_password = !password.is_empty() && !password.expose().contains('\0');
        let Some(dn) = person.dn.as_ref().filter(|dn| is_password && !dn.is_empty()) else { return Ok(false) };
        match self.connection.with_timeout(ANSWER_MAX).simple_bind(dn, password.expose()).await {
            Ok(result) if BIND_REFUSALS.contains(&result.rc) => Ok(false),
            bound => {
                bound.and_then(|it| it.success()).map(|_| true).map_err(|error| format!("cannot bind as {dn}: {error}"))
            }
        }
    }

    /// Windows' `DOMAIN\user` is in no attribute. The password decides whether it is this directory's user.
    async fn accounts_named(&mut self, name: &str) -> Result<Vec<SearchEntry>, String> {
        let found = self.accounts(&ldap_escape(name)).await?;
        match name.rsplit_once('\\').filter(|_| found.is_empty()) {
            Some((_, user)) => self.accounts(&ldap_escape(user)).await,
            None => Ok(found),
        }
    }

    async fn accounts(&mut self, pattern: &str) -> Result<Vec<SearchEntry>, String> {
        let filter = self.settings.filter.replace("{user}", pattern);
        search(&mut self.connection, &self.settings.base, &filter, &account::ATTRIBUTES).await
    }

    async fn with_groups(&mut self, account: &SearchEntry) -> Result<Person, String> {
        let mut groups = self.groups(&listing(&account.dn, value(account, "uid"))).await?;
        let mut known: BTreeSet<_> = groups.iter().map(|group| group.dn.clone()).collect();
        if let Some(filter) = account::primary_group(account).filter(|_| self.counts_primary_groups) {
            groups.extend(self.shared_groups(filter).await?.iter().filter(|it| known.insert(it.dn.clone())).cloned());
        }
        let mut next = 0;
        while let Some(Membership { name, dn: Some(dn), .. }) = groups.get(next).cloned() {
            if groups.len() > GROUPS_MAX {
                return Err(format!(
                    "{} is in more than {GROUPS_MAX} groups: narrow access.ldap.group_base",
                    account.dn
                ));
            }
            let parents = self.shared_groups(listing(&dn, None)).await?;
            // Groups can contain each other.
            let new = parents.iter().filter(|parent| known.insert(parent.dn.clone()));
            groups.extend(new.map(|parent| Membership { through: Some(name.clone()), ..parent.clone() }));
            next += 1;
        }
        let name = value(account, "sAMAccountName").or(value(account, "uid")).unwrap_or(&account.dn).to_owned();
        let person = Person {
            name,
            dn: Some(account.dn.clone()),
            subject: None,
            disabled: account::has_ended(account, jiff::Timestamp::now()),
            groups,
            ..Person::default()
        };
        Ok(person.with_roles(&self.settings.groups).with_apps(&self.settings.apps))
    }

    /// Groups that many people are in. They are searched for once.
    async fn shared_groups(&mut self, filter: String) -> Result<&[Membership], String> {
        if !self.known.contains_key(&filter) {
            let found = self.groups(&filter).await?;
            self.known.insert(filter.clone(), found);
        }
        Ok(&self.known[&filter])
    }

    async fn groups(&mut self, filter: &str) -> Result<Vec<Membership>, String> {
        let base = self.settings.group_base.as_ref().unwrap_or(&self.settings.base);
        let membership = |group: SearchEntry| Membership {
            name: value(&group, "cn").unwrap_or(&group.dn).to_owned(),
            dn: Some(group.dn),
            ..Membership::default()
        };
        Ok(search(&mut self.connection, base, filter, &["cn"]).await?.into_iter().map(membership).collect())
    }
}

async fn search(
    connection: &mut ldap3::Ldap,
    base: &str,
    filter: &str,
    attributes: &[&str],
) -> Result<Vec<SearchEntry>, String> {
    let cannot = |error: LdapError| format!("cannot search below {base}: {error}");
    let attributes: Vec<String> = attributes.iter().map(ToString::to_string).collect();
    // Referrals are skipped: Active Directory adds some to every search from its root.
    let adapters: Vec<Box<dyn Adapter<String, Vec<String>>>> =
        vec![Box::new(EntriesOnly::new()), Box::new(PagedResults::new(PAGE_ENTRIES))];
    let search =
        connection.with_timeout(ANSWER_MAX).streaming_search_with(adapters, base, Scope::Subtree, filter, attributes);
    let mut search = search.await.map_err(cannot)?;
    let mut entries = Vec::new();
    while let Some(entry) = search.next().await.map_err(cannot)? {
        entries.push(SearchEntry::construct(entry));
    }
    search.finish().await.success().map_err(cannot)?;
    Ok(entries)
}

/// A filter for the groups that list a member.
fn listing(dn: &str, uid: Option<&str>) -> String {
    let (dn, posix) = (ldap_escape(dn), uid.map(|uid| format!("(memberUid={})", ldap_escape(uid))));
    format!("(|(member={dn})(uniqueMember={dn}){})", posix.unwrap_or_default())
}
